// Sends and receives the messages between servers. src/wire.rs describes their frames.

package main

import (
	"math/rand"
	"shardlab/guest"

	"go.etcd.io/etcd/raft"
	pb "go.etcd.io/etcd/raft/raftpb"
)

func (s *server) send(it message) {
	to, index, term, size := get(it.To), get(it.Index), get(it.LogTerm), len(it.Entries)
	if get(it.Type) == pb.MsgSnap {
		sent := snapshotOf(it)
		index, term, size = get(sent.Metadata.Index), get(sent.Metadata.Term), len(sent.Data)
		// The leader waits for a report. No transport knows for sure what has arrived.
		status := []raft.SnapshotStatus{raft.SnapshotFinish, raft.SnapshotFailure}[rand.Intn(2)]
		after(electionNanos, func() { s.library.ReportSnapshot(to, status) })
	}
	if rand.Uint64()%100 < unreachablePercent {
		after(0, func() { s.library.ReportUnreachable(to) })
	}
	guest.Send(frameMessage, encode(address(it)), uint64(get(it.Type)), to, get(it.Term), index,
		term, get(it.Commit), bit(get(it.Reject)), uint64(size))
}

func (s *server) receive(data []byte) {
	s.step(held(decode(data, &pb.Message{})))
}

func (s *server) step(it message) {
	from, term, isVote := get(it.From), get(it.Term), get(it.Type) == pb.MsgVote
	// The library drops the replies of servers that are no members.
	isStranger := s.library.Step(it) == raft.ErrStepPeerNotFound
	s.watcher.report()
	if term > s.watcher.term && (isStranger || isVote && s.library.BasicStatus().Lead != raft.None) {
		tell(frameIgnored, from, term)
	}
}
