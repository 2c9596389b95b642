// Uses the library as a careful application does. The state of the service is in the adapter.

package main

import (
	"encoding/binary"
	"io"
	"math/rand"
	"shardlab/guest"
	"time"

	"github.com/hashicorp/raft"
)

// The kinds of frameChange.
const (
	addLearner = iota
	addVoter
	removeServer
)

type application struct {
	library *raft.Raft
	// The last entry that the service has applied.
	applied, appliedTerm uint64
	snapshotIsDue        chan struct{}
}

func (a *application) Apply(entry *raft.Log) any {
	a.applied, a.appliedTerm = entry.Index, entry.Term
	tellEntry(frameApply, entry)
	return nil
}

// ApplyBatch also gets the configurations.
func (a *application) ApplyBatch(entries []*raft.Log) []any {
	dawdle(applyDelay)
	for _, entry := range entries {
		a.Apply(entry)
	}
	return make([]any, len(entries))
}

// Snapshot puts the index before the state, because Restore does not learn it otherwise.
func (a *application) Snapshot() (raft.FSMSnapshot, error) {
	index := binary.LittleEndian.AppendUint64(nil, a.applied)
	return frozenState(append(index, (<-ask(frameSave, nil)).Data...)), nil
}

func (a *application) Restore(source io.ReadCloser) error {
	state := must(io.ReadAll(source))
	a.applied = binary.LittleEndian.Uint64(state)
	tell(frameRestore, state[8:], a.applied)
	return nil
}

type frozenState []byte

func (frozenState) Release() {}

func (state frozenState) Persist(sink raft.SnapshotSink) error {
	dawdle(persistDelay)
	sink.(*snapshot).isOwn = true
	_, err := sink.Write(state)
	return err
}

func dawdle(longest time.Duration) {
	if longest > 0 {
		time.Sleep(time.Duration(rand.Int63n(int64(longest))))
	}
}

func (a *application) takeSnapshots() {
	for range a.snapshotIsDue {
		// The library logs a failure, and later entries make another snapshot due.
		_ = a.library.Snapshot().Error()
	}
}

// elected commits an empty command. It serves as Raft.Barrier does, but all services see it.
func (a *application) elected(term uint64) {
	for watcher.is(raft.Leader, term) && a.library.Apply(nil, 0).Error() != nil {
		time.Sleep(electionTimeout / 4)
	}
}

// operate executes a call of the adapter, and tells whether it has succeeded.
func (a *application) operate(frame guest.Frame) {
	var err error
	switch n := frame.Numbers; frame.Kind {
	case framePropose:
		err = a.library.Apply(frame.Data, electionTimeout).Error()
	case frameRead:
		err = a.read()
	case frameChange:
		err = a.change(n[1], name(n[2]), n[3]).Error()
	}
	tell(frameAnswer, nil, frame.Numbers[0], bit(err == nil))
}

// read follows thesis 6.4.
func (a *application) read() error {
	term, index := a.appliedTerm, *watcher.commit
	if !watcher.is(raft.Leader, term) || a.library.VerifyLeader().Error() != nil ||
		*watcher.term != term {
		return raft.ErrNotLeader
	}
	for a.applied < index {
		time.Sleep(time.Millisecond)
	}
	return nil
}

func (a *application) change(kind uint64, server string, previous uint64) raft.Future {
	id, address := raft.ServerID(server), raft.ServerAddress(server)
	switch kind {
	case addLearner:
		return a.library.AddNonvoter(id, address, previous, electionTimeout)
	case addVoter:
		return a.library.AddVoter(id, address, previous, electionTimeout)
	}
	return a.library.RemoveServer(id, previous, electionTimeout)
}

func (a *application) transfer(to uint64) {
	id, address, term := raft.ServerID(name(to)), raft.ServerAddress(name(to)), *watcher.term
	for left := transferAttempts; left > 0 && watcher.is(raft.Leader, term); left-- {
		voters, _ := memberSets(a.library.GetConfiguration().Configuration())
		if voters&(1<<to) == 0 {
			return
		}
		if watcher.report(); !watcher.reportedTransfer {
			watcher.successor = to
		}
		err := a.library.LeadershipTransferToServer(id, address).Error()
		// The library answers just before it ends the transfer.
		time.Sleep(time.Millisecond)
		if watcher.report(); err == nil {
			return
		}
	}
}
