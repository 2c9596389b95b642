//go:build async

// What is particular to 3.6 and later versions, above all AsyncStorageWrites. noasync.go explains
// the shared names.

package main

import (
	"go.etcd.io/etcd/raft"
	pb "go.etcd.io/etcd/raft/raftpb"
)

const countsUnstableEntries = false

var (
	writesAsync   = setting("etcd-raft.async_writes") == 1
	holdsMessages = setting("etcd-raft.hold_messages") == 1
)

func configure(config *raft.Config) {
	config.AsyncStorageWrites, config.StepDownOnRemoval = writesAsync, true
	config.MaxInflightBytes = limit("etcd-raft.max_inflight_bytes")
	config.MaxSizePerMsg = min(config.MaxSizePerMsg, config.MaxInflightBytes)
}

func snapshotOf(it message) (none snapshot) {
	if it.Snapshot == nil {
		return none
	}
	return held(it.Snapshot)
}

func (s *server) handleReady(ready raft.Ready) {
	if !writesAsync {
		s.handleInOrder(ready)
		return
	}
	s.noteReads(ready.ReadStates)
	var waiting []message
	for _, it := range ready.Messages {
		kind := get(it.Type)
		isHarmless := raft.IsLocalMsg(kind) || kind == pb.MsgPreVote || kind == pb.MsgHeartbeatResp
		if holdsMessages && get(it.Term) > s.store.term && !isHarmless {
			waiting = append(waiting, it)
		} else {
			s.route(it)
		}
	}
	if len(waiting) > 0 {
		s.write(&write{needsSync: true, done: func() { s.routeAll(waiting) }})
	}
}

func (s *server) routeAll(messages []message) {
	for _, it := range messages {
		s.route(it)
	}
}

func (s *server) route(it message) {
	respond := func() { s.routeAll(it.Responses) }
	switch get(it.To) {
	case raft.LocalAppendThread:
		state := held(&pb.HardState{Term: it.Term, Vote: it.Vote, Commit: it.Commit})
		s.write(&write{state: state, snapshot: snapshotOf(it), entries: it.Entries,
			needsSync: len(it.Responses) > 0, done: respond})
	case raft.LocalApplyThread:
		s.applyLater(it.Entries, respond)
	case me:
		s.step(it)
	default:
		s.send(it)
	}
}

func (s *server) stepDownIfRemoved() {}
