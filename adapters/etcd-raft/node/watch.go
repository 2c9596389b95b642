// Derives the events of a server from the state of the library, after each call.

package main

import (
	"fmt"
	"reflect"
	"shardlab/guest"
	"slices"
	"strings"

	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/quorum"
	pb "go.etcd.io/etcd/raft/raftpb"
	"go.etcd.io/etcd/raft/tracker"
)

// A watcher knows what the events have said so far.
type watcher struct {
	library *raft.RawNode
	// Private fields of the library: what its log has in addition to the store.
	unstableEntries  *[]entry
	unstableSnapshot **pb.Snapshot

	term, vote, commit, transferee uint64
	role                           raft.StateType
	matched                        [64]uint64
	// The index of the snapshot from the boot or from the leader, and the terms from there on.
	base  uint64
	terms []uint64
	// The members of each snapshot and each change, the oldest first.
	history []members
}

func (w *watcher) watch(library *raft.RawNode) {
	w.library = library
	w.unstableEntries = private[[]entry](library, "raft.raftLog.unstable.entries")
	w.unstableSnapshot = private[*pb.Snapshot](library, "raft.raftLog.unstable.snapshot")
	w.report()
	w.reportMembers()
}

func private[T any](library *raft.RawNode, path string) *T {
	it, wanted := reflect.ValueOf(library), reflect.TypeOf((*T)(nil)).Elem()
	for _, name := range strings.Split(path, ".") {
		if it.IsValid() {
			it = reflect.Indirect(it).FieldByName(name)
		}
	}
	if !it.IsValid() || it.Type() != wanted {
		panic(fmt.Sprintf("the adapter needs the field RawNode.%s of the type %v", path, wanted))
	}
	return (*T)(it.Addr().UnsafePointer())
}

func (w *watcher) lastIndex() uint64          { return w.base + uint64(len(w.terms)) - 1 }
func (w *watcher) termOf(index uint64) uint64 { return w.terms[index-w.base] }
func (w *watcher) newest() members            { return w.history[len(w.history)-1] }

func (w *watcher) reset(index, term uint64, state *pb.ConfState) {
	// Committed changes may still wait for the service.
	w.forgetChanges(w.commit + 1)
	it := membersOf(state)
	it.index, w.base, w.commit, w.terms = index, index, index, []uint64{term}
	w.history = append(w.history, it)
}

func (w *watcher) forgetChanges(from uint64) {
	w.history = slices.DeleteFunc(w.history, func(it members) bool { return it.index >= from })
}

func (w *watcher) push(it entry) {
	w.terms = append(w.terms, get(it.Term))
	if change := changeOf(it); change != nil {
		w.history = append(w.history, w.newest().after(get(it.Index), change))
	}
}

// tellEntry sends an entry of the reported log.
func (w *watcher) tellEntry(kind byte, it entry) {
	index, term := get(it.Index), get(it.Term)
	if get(it.Type) == pb.EntryNormal {
		guest.Send(kind, it.Data, index, term)
		return
	}
	result := w.history[slices.IndexFunc(w.history, func(m members) bool { return m.index == index })]
	guest.Send(kind, it.Data, index, term, result.voters, result.outgoing, result.learners)
}

// report tells what has changed since the last call.
func (w *watcher) report() {
	status := w.library.BasicStatus()
	term, vote, commit := get(status.Term), get(status.Vote), get(status.Commit)
	if term != w.term || vote != w.vote {
		tell(frameTerm, term, vote)
	}
	if term != w.term || status.RaftState != w.role {
		w.matched, w.transferee = [64]uint64{}, raft.None
		tell(frameRole, uint64(status.RaftState), term)
	}
	w.term, w.vote, w.role = term, vote, status.RaftState
	w.reportLog()
	leads := w.role == raft.StateLeader
	if leads {
		w.reportFollowers(status.LeadTransferee)
	}
	// Only the sole voter can commit an entry that it has not stored.
	isEarly := countsUnstableEntries && leads && len(*w.unstableEntries) > 0 &&
		get((*w.unstableEntries)[0].Index) <= commit && w.hasSoleVoter()
	if commit != w.commit && !isEarly {
		w.commit = commit
		tell(frameCommitted, commit)
	}
}

func (w *watcher) hasSoleVoter() bool {
	return len(w.library.Status().Config.Voters.IDs()) == 1
}

// stored reports a commit index that has waited for the disk.
func (w *watcher) stored(commit uint64) {
	if commit > w.commit {
		w.commit = commit
		tell(frameCommitted, commit)
	}
}

func (w *watcher) reportLog() {
	if it := *w.unstableSnapshot; it != nil && get(it.Metadata.Index) != w.base {
		w.reset(get(it.Metadata.Index), get(it.Metadata.Term), address(it.Metadata.ConfState))
		tell(frameInstalled, w.base, w.terms[0])
	}
	for _, it := range *w.unstableEntries {
		if index := get(it.Index); index <= w.lastIndex() {
			if w.termOf(index) == get(it.Term) {
				continue
			}
			w.terms = w.terms[:index-w.base]
			w.forgetChanges(index)
			tell(frameTruncated, index)
		}
		w.push(it)
		w.tellEntry(frameAppended, it)
	}
}

func (w *watcher) reportFollowers(transferee uint64) {
	w.library.WithProgress(func(id uint64, _ raft.ProgressType, it tracker.Progress) {
		if id != me && w.matched[id] != it.Match {
			w.matched[id] = it.Match
			tell(frameProgress, id, it.Match, it.Next)
		}
	})
	if transferee != w.transferee && transferee != raft.None {
		tell(frameTransfer, transferee, 1)
	} else if transferee != w.transferee {
		tell(frameTransfer, w.transferee, 0)
	}
	w.transferee = transferee
}

func (w *watcher) reportMembers() {
	it := w.library.Status().Config
	learners := quorum.MajorityConfig(it.Learners)
	tell(frameMembers, setOf(it.Voters[0].Slice()), setOf(it.Voters[1].Slice()), setOf(learners.Slice()))
}
