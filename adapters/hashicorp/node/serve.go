// The answering side of the Transport.

package main

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"shardlab/guest"

	"github.com/hashicorp/raft"
)

// Values of the setting fast_path.
const (
	fastWithinTerm = iota
	fastAlways
)

// receive must not block.
func (t *transport) receive(frame guest.Frame) {
	isFast := frame.Numbers[2] == methodHeartbeat && watcher.library != nil
	switch {
	case isFast && fastPath == fastAlways:
		go answer(frame, t.fastPath)
	case isFast && fastPath == fastWithinTerm && frame.Numbers[3] == t.store.term &&
		watcher.is(raft.Follower, t.store.term):
		// Such a heartbeat causes no write.
		answer(frame, t.fastPath)
	case len(t.queue) < cap(t.queue):
		t.queue <- frame
	default:
		tell(frameReply, nil, frame.Numbers[0])
	}
}

// serve sends each reply before the library sees the next request.
func (t *transport) serve() {
	for frame := range t.queue {
		answer(frame, func(call raft.RPC) { t.consumer <- call })
		watcher.reportMembers()
	}
}

func answer(frame guest.Frame, handle func(raft.RPC)) {
	id, n, results := frame.Numbers[0], frame.Numbers[3:], make(chan raft.RPCResponse, 1)
	call := decodeRequest(frame)
	call.RespChan = results
	handle(call)
	result := <-results
	if result.Error != nil && result.Error != errObsolete {
		tell(frameReply, nil, id)
		return
	}
	switch it := result.Response.(type) {
	case *raft.RequestVoteResponse:
		tell(frameReply, nil, id, it.Term, bit(it.Granted))
	case *raft.AppendEntriesResponse:
		tell(frameReply, nil, id, it.Term, bit(it.Success), n[1]+n[3], it.LastLog,
			bit(it.NoRetryBackoff))
	case *raft.InstallSnapshotResponse:
		tell(frameReply, nil, id, it.Term, bit(it.Success || result.Error == errObsolete), n[1])
	case *raft.TimeoutNowResponse:
		tell(frameReply, nil, id, 0)
	default:
		replyToPreVote(id, it)
	}
}

func decodeRequest(frame guest.Frame) (call raft.RPC) {
	from, n := senderOf(frame.Numbers[1]), frame.Numbers[3:]
	switch frame.Numbers[2] {
	case methodVote:
		call.Command = &raft.RequestVoteRequest{RPCHeader: from.header, Candidate: from.name,
			Term: n[0], LastLogIndex: n[1], LastLogTerm: n[2], LeadershipTransfer: n[3] == 1}
	case methodAppend, methodHeartbeat:
		call.Command = &raft.AppendEntriesRequest{RPCHeader: from.header, Leader: from.name,
			Term: n[0], PrevLogEntry: n[1], PrevLogTerm: n[2], Entries: decodeEntries(frame.Data),
			LeaderCommitIndex: n[4]}
	case methodSnapshot:
		call.Command = &raft.InstallSnapshotRequest{RPCHeader: from.header, Leader: from.name,
			Term: n[0], LastLogIndex: n[1], LastLogTerm: n[2], Size: int64(n[3]),
			ConfigurationIndex: n[4], Configuration: frame.Data[:n[5]],
			SnapshotVersion: raft.SnapshotVersion(n[6])}
		call.Reader = bytes.NewReader(frame.Data[n[5]:])
	case methodTimeoutNow:
		call.Command = &raft.TimeoutNowRequest{RPCHeader: from.header}
	case methodPreVote:
		call.Command = decodePreVote(from, n)
	}
	return call
}

func decodeEntries(data []byte) (entries []*raft.Log) {
	next := func() uint64 {
		value, size := binary.Uvarint(data)
		data = data[size:]
		return value
	}
	for len(data) > 0 {
		entry, size := &raft.Log{Index: next(), Term: next(), Type: raft.LogType(next())}, next()
		entry.Data, data = data[:size], data[size:]
		entries = append(entries, entry)
	}
	return entries
}

// A sender is what all requests of one server have in common.
type sender struct {
	name   []byte
	header raft.RPCHeader
}

var senders [64]sender

func senderOf(node uint64) *sender {
	it := &senders[node]
	if it.name == nil {
		it.name, it.header.ProtocolVersion = []byte(name(node)), raft.ProtocolVersionMax
		// Only later releases have these fields.
		for _, key := range []string{"ID", "Addr"} {
			if found := reflect.ValueOf(&it.header).Elem().FieldByName(key); found.IsValid() {
				found.SetBytes(it.name)
			}
		}
	}
	return it
}
