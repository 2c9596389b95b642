// Answers the calls of the service and of the operator.

package main

import (
	"fmt"
	"slices"

	"go.etcd.io/etcd/raft"
	pb "go.etcd.io/etcd/raft/raftpb"
)

// mayPropose waits for the disk, so that an index and a term are promised only once, even if the
// only voter forgets its election.
func (s *server) mayPropose() bool {
	w := &s.watcher
	// The checks would learn of such a commit after the change, and judge it by the new voters.
	commitsEarly := countsUnstableEntries && w.newest().index > s.applied && w.hasSoleVoter()
	return s.leads() && s.store.term == w.term && !commitsEarly
}

func (s *server) answerProposal(id uint64, isAccepted bool) {
	if s.watcher.report(); isAccepted {
		tell(frameAnswer, id, s.watcher.lastIndex(), s.watcher.term)
	} else {
		tell(frameAnswer, id)
	}
}

func (s *server) mayChange() bool {
	w := &s.watcher
	return s.mayPropose() && w.newest().index <= s.applied && w.termOf(s.applied) == w.term &&
		!w.newest().leavesByItself
}

// change proposes a step from the members at this index.
func (s *server) change(id, since uint64, it *pb.ConfChangeV2) {
	isAccepted := s.mayChange() && s.watcher.newest().index == since &&
		s.library.ProposeConfChange(it) == nil
	s.answerProposal(id, isAccepted)
	if isAccepted && repeatsChanges && s.mayPropose() {
		// The library logs an empty entry instead, or drops the proposal.
		_ = s.library.ProposeConfChange(it)
	}
}

func (s *server) survey(id uint64) {
	if !s.mayChange() {
		tell(frameAnswer, id)
		return
	}
	it, current := s.watcher.newest(), uint64(1)<<me
	for peer, progress := range s.library.Status().Progress {
		current |= bit(progress.Match >= s.watcher.commit) << peer
	}
	tell(frameAnswer, id, it.voters, it.outgoing, it.learners, it.index, current)
}

type read struct {
	id, index uint64
	hasIndex  bool
	// No other read of the run has this context.
	context string
}

func (s *server) read(id uint64) {
	if !s.leads() && !followersRead {
		tell(frameAnswer, id)
		return
	}
	it := &read{id: id, context: fmt.Sprint(me, boot, id)}
	s.reads = append(s.reads, it)
	s.library.ReadIndex([]byte(it.context))
	// The library drops a request without notice.
	after(4*electionNanos, func() {
		if place := slices.Index(s.reads, it); place >= 0 {
			s.reads = slices.Delete(s.reads, place, place+1)
			tell(frameAnswer, id)
		}
	})
}

func (s *server) noteReads(states []raft.ReadState) {
	for _, state := range states {
		for _, it := range s.reads {
			if it.context == string(state.RequestCtx) && !it.hasIndex {
				it.index, it.hasIndex = state.Index, true
			}
		}
	}
	s.answerReads()
}

func (s *server) answerReads() {
	s.reads = slices.DeleteFunc(s.reads, func(it *read) bool {
		isDue := it.hasIndex && it.index <= s.applied
		if isDue {
			tell(frameAnswer, it.id, it.index)
		}
		return isDue
	})
}
