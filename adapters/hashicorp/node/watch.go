// Reports the state of the library that no call of a store shows.
//
// Raft.Stats is too slow for each frame, and lacks the match indexes and the transfer. So this file
// reads private fields. It changes none.

package main

import (
	"reflect"
	"shardlab/guest"

	"github.com/hashicorp/raft"
)

type stateWatcher struct {
	library      *raft.Raft
	term, commit *uint64
	transferring *int32
	commitment   reflect.Value

	reportedCommit   uint64
	reportedTransfer bool
	// The target of the latest transfer.
	successor uint64
	// The log has changed in a way that can change the configuration.
	membersAreDue bool
}

var watcher stateWatcher

func field(of reflect.Value, name string) reflect.Value {
	found := of.FieldByName(name)
	if !found.IsValid() {
		panic("the adapter does not support this release, which lacks the field " + name)
	}
	return reflect.NewAt(found.Type(), found.Addr().UnsafePointer()).Elem()
}

func (w *stateWatcher) start(library *raft.Raft, elected func(term uint64)) {
	state := reflect.ValueOf(library).Elem()
	leader := field(state, "leaderState")
	w.term = field(state, "currentTerm").Addr().Interface().(*uint64)
	w.commit = field(state, "commitIndex").Addr().Interface().(*uint64)
	w.transferring = field(leader, "leadershipTransferInProgress").Addr().Interface().(*int32)
	w.commitment, w.library, w.membersAreDue = field(leader, "commitment"), library, true
	w.reportMembers()
	// Unlike the channel of an observer, its filter runs before the library continues.
	library.RegisterObserver(raft.NewObserver(nil, false, func(seen *raft.Observation) bool {
		// A candidate has no new term yet. The store reports both.
		if role, ok := seen.Data.(raft.RaftState); ok && role != raft.Candidate {
			tell(frameRole, nil, uint64(role), *w.term)
			w.reportedTransfer = false
			if role == raft.Leader {
				go elected(*w.term)
			}
		}
		return false
	}))
}

func (w *stateWatcher) is(role raft.RaftState, term uint64) bool {
	return w.library != nil && w.library.State() == role && *w.term == term
}

func (w *stateWatcher) report() {
	if w.library == nil {
		return
	}
	if w.reportedCommit != *w.commit {
		w.reportedCommit = *w.commit
		w.reportMatches()
		guest.Send(frameCommit, nil, w.reportedCommit)
	}
	if now := *w.transferring == 1; now != w.reportedTransfer {
		w.reportedTransfer = now
		guest.Send(frameTransfer, nil, w.successor, bit(now))
	}
}

func (w *stateWatcher) reportMatches() {
	if w.commitment.IsNil() {
		return
	}
	pairs := make([]uint64, 0, 16)
	matches := field(w.commitment.Elem(), "matchIndexes").Interface().(map[raft.ServerID]uint64)
	for id, index := range matches {
		pairs = append(pairs, number(string(id)), index)
	}
	guest.Send(frameMatch, nil, pairs...)
}

// reportMembers is for the time between two requests. Then only a leader can be amid a change.
func (w *stateWatcher) reportMembers() {
	if w.membersAreDue && w.library.State() != raft.Leader {
		w.membersAreDue = false
		voters, learners := memberSets(w.library.GetConfiguration().Configuration())
		tell(frameMembers, nil, voters, learners)
	}
}
