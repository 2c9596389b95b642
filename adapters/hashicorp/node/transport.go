// The calling side of the Transport. src/wire.rs lists the numbers of each message.

package main

import (
	"encoding/binary"
	"errors"
	"io"
	"shardlab/guest"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	methodVote = iota
	methodAppend
	methodHeartbeat
	methodSnapshot
	methodTimeoutNow
	methodPreVote
)

var errNoReply = errors.New("no reply")

type transport struct {
	store    *store
	consumer chan raft.RPC
	queue    chan guest.Frame
	fastPath func(raft.RPC)
}

func (t *transport) Consumer() <-chan raft.RPC                  { return t.consumer }
func (t *transport) SetHeartbeatHandler(handler func(raft.RPC)) { t.fastPath = handler }

func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(name(me)) }

func (t *transport) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}

func (t *transport) DecodePeer(address []byte) raft.ServerAddress {
	return raft.ServerAddress(address)
}

func (t *transport) RequestVote(to raft.ServerID, _ raft.ServerAddress,
	request *raft.RequestVoteRequest, reply *raft.RequestVoteResponse) error {
	n := (<-ask(frameRequest, nil, number(string(to)), methodVote, request.Term,
		request.LastLogIndex, request.LastLogTerm, bit(request.LeadershipTransfer))).Numbers
	if len(n) == 0 {
		return errNoReply
	}
	reply.Term, reply.Granted = n[0], n[1] == 1
	return nil
}

func (t *transport) TimeoutNow(to raft.ServerID, _ raft.ServerAddress,
	_ *raft.TimeoutNowRequest, _ *raft.TimeoutNowResponse) error {
	if len((<-ask(frameRequest, nil, number(string(to)), methodTimeoutNow)).Numbers) == 0 {
		return errNoReply
	}
	return nil
}

// isBlocked holds for a request that the library builds after its leadership has ended.
func isBlocked(term uint64) bool {
	return guardsAppends && !watcher.is(raft.Leader, term)
}

func (t *transport) InstallSnapshot(to raft.ServerID, _ raft.ServerAddress,
	request *raft.InstallSnapshotRequest, reply *raft.InstallSnapshotResponse,
	state io.Reader) error {
	if isBlocked(request.Term) {
		return raft.ErrNotLeader
	}
	n := (<-ask(frameRequest, append(request.Configuration, must(io.ReadAll(state))...),
		number(string(to)), methodSnapshot, request.Term, request.LastLogIndex, request.LastLogTerm,
		uint64(request.Size), request.ConfigurationIndex, uint64(len(request.Configuration)),
		uint64(request.SnapshotVersion))).Numbers
	if len(n) == 0 {
		return errNoReply
	}
	reply.Term, reply.Success = n[0], n[1] == 1
	return nil
}

func (t *transport) AppendEntries(to raft.ServerID, _ raft.ServerAddress,
	request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	if isBlocked(request.Term) {
		return raft.ErrNotLeader
	}
	return awaitAppend(sendAppend(to, request), reply)
}

func sendAppend(to raft.ServerID, request *raft.AppendEntriesRequest) <-chan guest.Frame {
	var data []byte
	for _, it := range request.Entries {
		for _, value := range [...]uint64{it.Index, it.Term, uint64(it.Type), uint64(len(it.Data))} {
			data = binary.AppendUvarint(data, value)
		}
		data = append(data, it.Data...)
	}
	method, count := uint64(methodAppend), uint64(len(request.Entries))
	// NetworkTransport tells a heartbeat by the same fields.
	if request.PrevLogEntry|request.PrevLogTerm|request.LeaderCommitIndex|count == 0 {
		method = methodHeartbeat
	}
	return ask(frameRequest, data, number(string(to)), method, request.Term,
		request.PrevLogEntry, request.PrevLogTerm, count, request.LeaderCommitIndex)
}

func awaitAppend(answer <-chan guest.Frame, reply *raft.AppendEntriesResponse) error {
	n := (<-answer).Numbers
	if len(n) == 0 {
		return errNoReply
	}
	reply.Term, reply.Success, reply.LastLog, reply.NoRetryBackoff = n[0], n[1] == 1, n[3], n[4] == 1
	return nil
}

// A pipeline delivers replies in the order of their requests, and breaks at the first lost one.
type pipeline struct {
	to     raft.ServerID
	sent   chan *pipelined
	done   chan raft.AppendFuture
	closed chan struct{}
}

func (t *transport) AppendEntriesPipeline(to raft.ServerID,
	_ raft.ServerAddress) (raft.AppendPipeline, error) {
	if maxInflight < 2 {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	// Each end of `sent` holds one more request.
	sent, done := make(chan *pipelined, maxInflight-2), make(chan raft.AppendFuture, 128)
	p := &pipeline{to, sent, done, make(chan struct{})}
	go p.collect()
	return p, nil
}

func (p *pipeline) collect() {
	defer close(p.closed)
	for call := range p.sent {
		if call.Error() != nil || len(p.done) == cap(p.done) {
			return
		}
		p.done <- call
	}
}

func (p *pipeline) AppendEntries(request *raft.AppendEntriesRequest,
	reply *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if isBlocked(request.Term) {
		return nil, raft.ErrNotLeader
	}
	answer := sendAppend(p.to, request)
	wait := sync.OnceValue(func() error { return awaitAppend(answer, reply) })
	call := &pipelined{time.Now(), request, reply, wait}
	select {
	case p.sent <- call:
		return call, nil
	case <-p.closed:
		return nil, raft.ErrPipelineShutdown
	}
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.done }

func (p *pipeline) Close() error {
	close(p.sent)
	return nil
}

type pipelined struct {
	start   time.Time
	request *raft.AppendEntriesRequest
	reply   *raft.AppendEntriesResponse
	wait    func() error
}

func (it *pipelined) Error() error                          { return it.wait() }
func (it *pipelined) Start() time.Time                      { return it.start }
func (it *pipelined) Request() *raft.AppendEntriesRequest   { return it.request }
func (it *pipelined) Response() *raft.AppendEntriesResponse { return it.reply }
