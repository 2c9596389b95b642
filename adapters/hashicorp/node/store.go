// LogStore, StableStore and SnapshotStore on the adapter's disk. Reads use a copy in memory. As in
// raft-boltdb, each write is atomic, and the entries of a write are visible once they are durable.

package main

import (
	"bytes"
	"errors"
	"io"
	"shardlab/guest"
	"slices"
	"sort"
	"strconv"

	"github.com/hashicorp/raft"
)

var errObsolete = errors.New("the server has all that this snapshot covers")

type store struct {
	term, voteTerm, candidate uint64
	// In the order of their indexes. The library leaves a gap when it installs a snapshot.
	entries []raft.Log
	// The durable snapshot with the highest index, and the latest one from a leader.
	newest, received *snapshot
	// The highest index of a snapshot, durable or not.
	covered uint64
}

// load takes over a record that the disk has at the start.
func (s *store) load(frame guest.Frame) {
	switch n := frame.Numbers; frame.Kind {
	case frameVote:
		s.term, s.voteTerm, s.candidate = n[0], n[1], n[2]
	case frameEntry:
		entry := raft.Log{Index: n[0], Term: n[1], Type: raft.LogType(n[2]), Data: frame.Data}
		s.entries = append(s.entries, entry)
	case frameSnapshot:
		members := raft.DecodeConfiguration(frame.Data[:n[3]])
		s.newest = must(s.Create(1, n[0], n[1], members, n[2], nil)).(*snapshot)
		must(s.newest.Write(frame.Data[n[3]:]))
		s.covered = n[0]
	}
}

// syncDisk cannot fail: an error of the disk halts the server.
func syncDisk() {
	<-ask(frameSync, nil)
}

func (s *store) counter(key []byte) *uint64 {
	switch string(key) {
	case "CurrentTerm":
		return &s.term
	case "LastVoteTerm":
		return &s.voteTerm
	case "LastVoteCand":
		return &s.candidate
	}
	panic("the adapter does not support this release, which stores the key " + string(key))
}

func (s *store) GetUint64(key []byte) (uint64, error) {
	return *s.counter(key), nil
}

func (s *store) SetUint64(key []byte, value uint64) error {
	counter := s.counter(key)
	*counter = value
	tell(frameVote, nil, s.term, s.voteTerm, s.candidate, bit(counter == &s.candidate))
	if counter == &s.term && watcher.library != nil {
		tell(frameRole, nil, uint64(watcher.library.State()), value)
	}
	syncDisk()
	return nil
}

func (s *store) Get(key []byte) ([]byte, error) {
	if node := *s.counter(key); node != 0 {
		return []byte(name(node)), nil
	}
	return nil, nil
}

func (s *store) Set(key, value []byte) error {
	return s.SetUint64(key, number(string(value)))
}

func (s *store) FirstIndex() (uint64, error) {
	if len(s.entries) == 0 {
		return 0, nil
	}
	return s.entries[0].Index, nil
}

func (s *store) LastIndex() (uint64, error) {
	if len(s.entries) == 0 {
		return 0, nil
	}
	return s.entries[len(s.entries)-1].Index, nil
}

// before counts the entries before an index.
func (s *store) before(index uint64) int {
	return sort.Search(len(s.entries), func(at int) bool { return s.entries[at].Index >= index })
}

func (s *store) GetLog(index uint64, entry *raft.Log) error {
	at := s.before(index)
	if at == len(s.entries) || s.entries[at].Index != index {
		return raft.ErrLogNotFound
	}
	*entry = s.entries[at]
	return nil
}

func (s *store) StoreLog(entry *raft.Log) error {
	return s.StoreLogs([]*raft.Log{entry})
}

func (s *store) StoreLogs(entries []*raft.Log) error {
	for _, entry := range entries {
		tellEntry(frameEntry, entry)
	}
	syncDisk()
	for _, entry := range entries {
		s.entries = append(s.entries, *entry)
		watcher.membersAreDue = watcher.membersAreDue || entry.Type == raft.LogConfiguration
	}
	return nil
}

func (s *store) DeleteRange(first, last uint64) error {
	isSuffix := last > s.covered || s.before(first) > 0
	tell(frameDelete, nil, first, last, bit(isSuffix))
	syncDisk()
	s.entries = slices.Delete(s.entries, s.before(first), s.before(last+1))
	watcher.membersAreDue = watcher.membersAreDue || isSuffix
	return nil
}

func (s *store) Create(version raft.SnapshotVersion, index, term uint64,
	members raft.Configuration, membersIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &snapshot{store: s, meta: raft.SnapshotMeta{
		Version: version, ID: strconv.FormatUint(index, 10), Index: index, Term: term,
		Configuration: members, ConfigurationIndex: membersIndex,
	}}, nil
}

func (s *store) List() ([]*raft.SnapshotMeta, error) {
	if s.newest == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{&s.newest.meta}, nil
}

func (s *store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	for _, it := range []*snapshot{s.newest, s.received} {
		if it != nil && it.ID() == id {
			return &it.meta, io.NopCloser(bytes.NewReader(it.state)), nil
		}
	}
	return nil, nil, errors.New("a later snapshot has replaced " + id)
}

type snapshot struct {
	store *store
	meta  raft.SnapshotMeta
	state []byte
	// The state comes from this server's service, not from a leader.
	isOwn bool
}

func (it *snapshot) ID() string    { return it.meta.ID }
func (it *snapshot) Cancel() error { return nil }

func (it *snapshot) Write(part []byte) (int, error) {
	it.state = append(it.state, part...)
	it.meta.Size = int64(len(it.state))
	return len(part), nil
}

func (it *snapshot) isObsolete() bool {
	var entry raft.Log
	isInLog := it.store.GetLog(it.meta.Index, &entry) == nil && entry.Term == it.meta.Term
	return it.meta.Index <= it.store.covered || (isInLog && !it.isOwn)
}

func (it *snapshot) Close() error {
	if guardsSnapshots && it.isObsolete() {
		return errObsolete
	}
	s, meta := it.store, &it.meta
	s.covered = max(s.covered, meta.Index)
	members := raft.EncodeConfiguration(meta.Configuration)
	voters, learners := memberSets(meta.Configuration)
	tell(frameSnapshot, append(members, it.state...), meta.Index, meta.Term,
		meta.ConfigurationIndex, uint64(len(members)), voters, learners, bit(it.isOwn))
	syncDisk()
	if s.newest == nil || s.newest.meta.Index < meta.Index {
		s.newest = it
	}
	if !it.isOwn {
		s.received, watcher.membersAreDue = it, true
	}
	return nil
}
