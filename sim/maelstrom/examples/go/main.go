// A node for each workload of Maelstrom. The first argument names the workload. Further arguments
// choose variants, most of which are mistakes: see docs/reference/workloads.md.
package main

import (
	"fmt"
	"log"
	"os"
	"slices"
	"time"
)

var workloads = map[string]struct {
	start    func(*Node)
	variants []string
}{
	"echo":            {echo, []string{"shouts"}},
	"unique-ids":      {uniqueIDs, []string{"bare-counter"}},
	"lin-kv":          {linKV, []string{"seq-kv"}},
	"broadcast":       {broadcast, gossipVariants},
	"g-set":           {set, gossipVariants},
	"g-counter":       {counter, gossipVariants},
	"pn-counter":      {counter, gossipVariants},
	"kafka":           {kafka, []string{"no-cas"}},
	"txn-rw-register": {transactions, txnVariants},
	"txn-list-append": {transactions, txnVariants},
}

func variant(name string) bool {
	return slices.Contains(os.Args[2:], name)
}

func main() {
	log.SetFlags(0)
	if len(os.Args) < 2 || workloads[os.Args[1]].start == nil {
		log.Fatal("the first argument must be a workload, as in: --arg broadcast")
	}
	workload := workloads[os.Args[1]]
	for _, name := range os.Args[2:] {
		if !slices.Contains(workload.variants, name) {
			log.Fatalf("%s is none of the variants %v", name, workload.variants)
		}
	}
	Serve(workload.start)
}

func echo(n *Node) {
	n.On["echo"] = func(m Message) Fields {
		if variant("shouts") {
			m.Body.Echo += "!"
		}
		return Fields{"echo": m.Body.Echo}
	}
}

// idSource returns ids that differ between nodes, and between the boots of a node.
func idSource(n *Node) func() string {
	prefix, count := fmt.Sprintf("%s-%x-", n.ID, time.Now().UnixMilli()), 0
	if variant("bare-counter") {
		prefix = ""
	}
	return func() string {
		count++
		return fmt.Sprint(prefix, count)
	}
}

func uniqueIDs(n *Node) {
	next := idSource(n)
	n.On["generate"] = func(Message) Fields { return Fields{"id": next()} }
}

// linKV leaves the work to a service. ../raft.py does it alone.
func linKV(n *Node) {
	service := "lin-kv"
	if variant("seq-kv") {
		service = "seq-kv"
	}
	forward := func(m Message) Fields {
		b := m.Body
		request := Fields{"key": b.Key, "value": b.Value, "from": b.From, "to": b.To}
		reply := n.Call(service, b.Type, request)
		switch reply.Type {
		case "error":
			return Failure(reply.Code)
		case "read_ok":
			return Fields{"value": reply.Value}
		}
		return Fields{}
	}
	n.On["read"], n.On["write"], n.On["cas"] = forward, forward, forward
}
