//go:build go1.21

package tester

import "math/rand"

// Seed stands for makeSeed, which was in the package of Raft until 2024.
func Seed() int64 { return rand.Int63() }

func Randstring(length int) string {
	letters := make([]byte, length)
	for i := range letters {
		letters[i] = byte('a' + rand.Intn(26))
	}
	return string(letters)
}
