// Keeps a MemoryStorage equal to what the adapter has stored, as etcd does with its log.

package main

import (
	"shardlab/guest"

	"go.etcd.io/etcd/raft"
	pb "go.etcd.io/etcd/raft/raftpb"
)

type store struct {
	*raft.MemoryStorage
	// The members after the last applied entry. Before the first one, all servers have the same,
	// also spares.
	members *pb.ConfState
	// The durable term.
	term uint64
}

func (s *store) InitialState() (hardState, confState, error) {
	state, _, err := s.MemoryStorage.InitialState()
	return state, held(s.members), err
}

// load takes the frames that precede the start of the library.
func (s *server) load(frame guest.Frame) {
	switch n := frame.Numbers; frame.Kind {
	case frameSnapshot:
		s.store.members = decode(frame.Data[:n[2]], &pb.ConfState{})
		s.applied, s.covered = n[0], n[0]
		meta := held(&pb.SnapshotMetadata{Index: field(n[0]), Term: field(n[1]),
			ConfState: held(s.store.members)})
		must(0, s.store.ApplySnapshot(held(&pb.Snapshot{Metadata: meta, Data: frame.Data[n[2]:]})))
	case frameEntry:
		it := &pb.Entry{Index: field(n[0]), Term: field(n[1]), Data: frame.Data}
		if len(n) > 2 {
			it.Type = field(pb.EntryConfChangeV2)
		}
		must(0, s.store.Append([]entry{held(it)}))
	case frameHardState:
		state := &pb.HardState{Term: field(n[0]), Vote: field(n[1]), Commit: field(n[2])}
		s.store.term, s.watcher.term, s.watcher.vote = n[0], n[0], n[1]
		must(0, s.store.SetHardState(held(state)))
	case frameStart:
		if s.store.members == nil {
			s.store.members = &pb.ConfState{Voters: idsOf(n[0])}
		}
		s.watcher.reset(s.applied, must(s.store.Term(s.applied)), s.store.members)
		for index := s.applied + 1; index <= must(s.store.LastIndex()); index++ {
			s.watcher.push(must(s.store.Entries(index, index+1, 0))[0])
		}
		s.open()
	}
}

// A write reaches the disk as a whole or not at all.
type write struct {
	state     hardState
	snapshot  snapshot
	entries   []entry
	needsSync bool
	done      func()
}

func (s *server) write(it *write) {
	hasState, hasSnapshot := !raft.IsEmptyHardState(it.state), !raft.IsEmptySnap(it.snapshot)
	if hasState {
		commit := get(it.state.Commit)
		tell(frameHardState, get(it.state.Term), get(it.state.Vote), commit, s.watcher.termOf(commit))
	}
	if hasSnapshot {
		meta := it.snapshot.Metadata
		members := encode(address(meta.ConfState))
		guest.Send(frameSnapshot, append(members, it.snapshot.Data...), get(meta.Index),
			get(meta.Term), uint64(len(members)))
	}
	for _, entry := range it.entries {
		s.watcher.tellEntry(frameEntry, entry)
	}
	if hasState || hasSnapshot || len(it.entries) > 0 {
		tell(frameWrite)
	}
	if it.needsSync {
		tell(frameSync, question(func([]byte) {
			it.needsSync = false
			s.finishWrites()
		}))
	}
	s.writes = append(s.writes, it)
	s.finishWrites()
}

// finishWrites keeps the order of the writes, also of those that need no sync.
func (s *server) finishWrites() {
	for len(s.writes) > 0 && !s.writes[0].needsSync {
		it := s.writes[0]
		s.writes = s.writes[1:]
		if !raft.IsEmptySnap(it.snapshot) {
			must(0, s.store.ApplySnapshot(it.snapshot))
			s.restore(it.snapshot)
		}
		must(0, s.store.Append(it.entries))
		if !raft.IsEmptyHardState(it.state) {
			must(0, s.store.SetHardState(it.state))
			s.store.term = get(it.state.Term)
			s.watcher.stored(get(it.state.Commit))
		}
		it.done()
	}
}

func (s *server) takeSnapshot() {
	index, members, w := s.applied, s.store.members, &s.watcher
	if index <= max(s.covered, w.base) {
		return
	}
	s.covered = index
	purged := index - min(retainedEntries, index-w.base)
	id := question(func(state []byte) {
		// The leader's snapshot may have been faster.
		if index < must(s.store.FirstIndex()) {
			return
		}
		must(s.store.CreateSnapshot(index, members, state))
		if purged >= must(s.store.FirstIndex()) {
			must(0, s.store.Compact(purged))
		}
	})
	guest.Send(frameCompact, encode(members), id, index, w.termOf(index), purged, w.termOf(purged))
}
