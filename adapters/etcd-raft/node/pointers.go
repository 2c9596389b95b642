//go:build pointers

// Since 3.7, the library holds its messages and their fields by pointers. nopointers.go explains
// these names.

package main

import (
	pb "go.etcd.io/etcd/raft/raftpb"
	"google.golang.org/protobuf/proto"
)

type (
	message   = *pb.Message
	entry     = *pb.Entry
	snapshot  = *pb.Snapshot
	hardState = *pb.HardState
	confState = *pb.ConfState
)

func get[T any](it *T) (value T) {
	if it != nil {
		value = *it
	}
	return value
}

func field[T any](it T) *T    { return &it }
func held[T any](it *T) *T    { return it }
func address[T any](it *T) *T { return it }

func encode(it proto.Message) []byte {
	return must(proto.Marshal(it))
}

func decode[T proto.Message](data []byte, into T) T {
	return must(into, proto.Unmarshal(data, into))
}
