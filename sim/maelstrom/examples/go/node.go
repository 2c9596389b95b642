// The protocol: requests, replies and calls.

package main

import (
	"encoding/json"
	"io"
	"log"
	"os"
	"sync"
	"time"
)

// Codes of errors.
const (
	timedOut     = 0
	noSuchKey    = 20
	valueDiffers = 22
)

// Fields is the body of a message to send.
type Fields map[string]any

// Body has the fields of all messages that a node receives.
type Body struct {
	MsgID                              int64    `json:"msg_id"`
	InReplyTo                          int64    `json:"in_reply_to"`
	NodeID                             string   `json:"node_id"`
	NodeIDs                            []string `json:"node_ids"`
	Type, Echo                         string
	Code, Message, Element, Delta, Msg int
	Key, Value, From, To               any
	Keys                               []string
	Offsets, Facts                     map[string]int
	Topology                           map[string][]string
	Txn                                [][3]any
}

// Message is a line of the input.
type Message struct {
	Src  string
	Body Body
}

// Node runs one task at a time. Another task can run only during Call and Sleep.
type Node struct {
	ID  string
	All []string
	// On has a handler for each type of request. A handler returns the reply.
	On map[string]func(Message) Fields

	turn    sync.Mutex
	lastID  int64
	waiting map[int64]chan Body
}

// Serve calls start when `init` arrives, and handles messages until the input ends.
func Serve(start func(*Node)) {
	// A reply to an earlier boot must not match a call of this one.
	n := &Node{lastID: time.Now().UnixMicro(), waiting: map[int64]chan Body{}}
	n.On = map[string]func(Message) Fields{"init": func(m Message) Fields {
		n.ID, n.All = m.Body.NodeID, m.Body.NodeIDs
		start(n)
		return Fields{}
	}}
	for input := json.NewDecoder(os.Stdin); ; {
		var m Message
		err := input.Decode(&m)
		if err == io.EOF {
			return
		}
		must(err)
		n.Go(func() { n.handle(m) })
	}
}

func (n *Node) handle(m Message) {
	if m.Body.InReplyTo != 0 {
		if caller, ok := n.waiting[m.Body.InReplyTo]; ok {
			caller <- m.Body
		}
		return
	}
	handler, ok := n.On[m.Body.Type]
	if !ok {
		log.Fatalf("%s has no request %s", os.Args[1], m.Body.Type)
	}
	reply := handler(m)
	if reply["type"] == nil {
		reply["type"] = m.Body.Type + "_ok"
	}
	reply["in_reply_to"] = m.Body.MsgID
	n.send(m.Src, reply)
}

func (n *Node) send(dest string, body Fields) {
	must(json.NewEncoder(os.Stdout).Encode(Fields{"src": n.ID, "dest": dest, "body": body}))
}

// Go starts a task.
func (n *Node) Go(task func()) {
	go func() {
		n.turn.Lock()
		defer n.turn.Unlock()
		task()
	}()
}

// Sleep lets other tasks run.
func (n *Node) Sleep(span time.Duration) {
	n.turn.Unlock()
	defer n.turn.Lock()
	time.Sleep(span)
}

// Call sends a request, and waits a second for the reply.
func (n *Node) Call(dest, kind string, body Fields) Body {
	n.lastID++
	id, reply, timeout := n.lastID, make(chan Body, 1), time.NewTimer(time.Second)
	defer timeout.Stop()
	body["type"], body["msg_id"], n.waiting[id] = kind, id, reply
	defer delete(n.waiting, id)
	n.send(dest, body)
	n.turn.Unlock()
	defer n.turn.Lock()
	select {
	case answer := <-reply:
		return answer
	case <-timeout.C:
		return Body{Type: "error", Code: timedOut}
	}
}

// Failure is the reply for an error.
func Failure(code int) Fields {
	return Fields{"type": "error", "code": code}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
