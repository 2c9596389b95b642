package main

import (
	"fmt"
	"io"
	"math/rand"
)

// choices returns what select and math/rand decide, with or without debug output between them.
func choices(isLogging bool) (drawn []int) {
	one, other := make(chan int), make(chan int)
	close(one)
	close(other)
	for len(drawn) < 100 {
		if isLogging {
			fmt.Fprintln(io.Discard, "the state is", map[string]any{"drawn": drawn, "error": io.EOF})
		}
		select {
		case <-one:
			drawn = append(drawn, -1)
		case <-other:
			drawn = append(drawn, rand.Intn(1000))
		}
	}
	return drawn
}
