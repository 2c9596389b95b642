// Package raftapi has the types of the course that the solution in raft1 needs. A student's checkout
// keeps its own.
package raftapi

type Raft interface {
	GetState() (term int, leads bool)
	Start(command interface{}) (index int, term int, leads bool)
	Snapshot(index int, content []byte)
}

type ApplyMsg struct {
	CommandValid, SnapshotValid               bool
	CommandIndex, SnapshotIndex, SnapshotTerm int
	Command                                   interface{}
	Snapshot                                  []byte
}
