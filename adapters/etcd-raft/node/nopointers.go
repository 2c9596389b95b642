//go:build !pointers

// Up to 3.6, the library holds its messages and their fields as values. pointers.go has the same
// names for later versions.

package main

import pb "go.etcd.io/etcd/raft/raftpb"

type (
	message   = pb.Message
	entry     = pb.Entry
	snapshot  = pb.Snapshot
	hardState = pb.HardState
	confState = pb.ConfState
)

// get reads a plain field, and field makes one.
func get[T any](it T) T   { return it }
func field[T any](it T) T { return it }

// held turns a pointer to a message into what the library holds, and address turns it back.
func held[T any](it *T) T    { return *it }
func address[T any](it T) *T { return &it }

func encode(it interface{ Marshal() ([]byte, error) }) []byte {
	return must(it.Marshal())
}

func decode[T interface{ Unmarshal([]byte) error }](data []byte, into T) T {
	return must(into, into.Unmarshal(data))
}
