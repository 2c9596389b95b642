//go:build go1.21

package probe

// The instrumenter replaces this file.

var sites = []string{""}

// The instrumented files, each with the first and the last lines of its wrappers.
var files = map[string][][2]int{}
