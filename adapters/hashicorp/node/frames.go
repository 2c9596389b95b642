// The link to the adapter. src/frames.rs describes each frame.

package main

import (
	"shardlab/guest"
	"strconv"

	"github.com/hashicorp/raft"
)

const (
	frameAnswer = iota
	frameRequest
	frameReply
	frameVote
	frameEntry
	frameSnapshot
	frameDelete
	frameSync
	frameRole
	frameCommit
	frameMatch
	frameMembers
	frameTransfer
	frameApply
	frameSave
	frameRestore
	frameStart
	framePropose
	frameRead
	frameChange
)

var (
	lastQuestion uint64
	questions    = map[uint64]chan guest.Frame{}
)

// tell sends a frame, after the changes of state on which it may depend.
func tell(kind byte, data []byte, numbers ...uint64) {
	watcher.report()
	guest.Send(kind, data, numbers...)
}

// ask sends a frame with a new id. The channel gets the answer, without the id.
func ask(kind byte, data []byte, numbers ...uint64) <-chan guest.Frame {
	lastQuestion++
	id, answer := lastQuestion, make(chan guest.Frame, 1)
	questions[id] = answer
	tell(kind, data, append(append(make([]uint64, 0, 12), id), numbers...)...)
	return answer
}

func answered(frame guest.Frame) {
	id := frame.Numbers[0]
	frame.Numbers = frame.Numbers[1:]
	questions[id] <- frame
	delete(questions, id)
}

func bit(is bool) uint64 {
	if is {
		return 1
	}
	return 0
}

// name is both the id and the address of a server.
func name(node uint64) string {
	return "S" + strconv.FormatUint(node, 10)
}

func number(name string) uint64 {
	return must(strconv.ParseUint(name[1:], 10, 64))
}

// memberSets has a bit for each server.
func memberSets(configuration raft.Configuration) (voters, learners uint64) {
	for _, server := range configuration.Servers {
		if server.Suffrage == raft.Voter {
			voters |= 1 << number(string(server.ID))
		} else {
			learners |= 1 << number(string(server.ID))
		}
	}
	return voters, learners
}

func tellEntry(kind byte, entry *raft.Log) {
	var voters, learners uint64
	if entry.Type == raft.LogConfiguration {
		voters, learners = memberSets(raft.DecodeConfiguration(entry.Data))
	}
	tell(kind, entry.Data, entry.Index, entry.Term, uint64(entry.Type), voters, learners)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
