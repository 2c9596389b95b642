// Package mr solves lab 1. The names in shardlab-bugs.txt switch mistakes on.
package mr

import "os"

// Kind says what a worker should do.
type Kind string

// The kinds of tasks. Only the first two are work.
const (
	Map    Kind = "map"
	Reduce Kind = "reduce"
	Wait   Kind = "wait"
	Exit   Kind = "exit"
)

// Task is the coordinator's reply. The tasks of each kind are numbered from 0.
type Task struct {
	Kind   Kind
	Number int
	Input  string
	// The number of tasks of the other kind.
	Others int
}

// Request asks for a task, and names the one that the worker has just finished, if any.
type Request struct {
	Finished Kind
	Number   int
}

var plantedBug = os.Getenv("SHARDLAB_BUG")

func bug(name string) bool { return plantedBug == name }
