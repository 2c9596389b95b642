// Transactions. The first node executes them all, which is strictly serializable.

package main

import (
	"slices"
	"time"
)

var txnVariants = []string{"local-reads", "available", "step-by-step", "zeros"}

func transactions(n *Node) {
	store := map[any]any{}
	execute := func(m Message) Fields {
		for i, step := range m.Body.Txn {
			switch key := step[1]; step[0] {
			case "r":
				m.Body.Txn[i][2] = store[key]
				if store[key] == nil && variant("zeros") {
					m.Body.Txn[i][2] = 0
				}
			case "w":
				store[key] = step[2]
			case "append":
				list, _ := store[key].([]any)
				store[key] = append(list, step[2])
			}
			if variant("step-by-step") {
				n.Sleep(5 * time.Millisecond)
			}
		}
		return Fields{"txn": m.Body.Txn}
	}
	n.On["execute"] = execute
	n.On["txn"] = func(m Message) Fields {
		writes := slices.ContainsFunc(m.Body.Txn, func(step [3]any) bool { return step[0] != "r" })
		if variant("available") && writes {
			replicate(n, m.Body.Txn)
		}
		if n.ID == n.All[0] || variant("available") || (variant("local-reads") && !writes) {
			return execute(m)
		}
		reply := n.Call(n.All[0], "execute", Fields{"txn": m.Body.Txn})
		if reply.Type == "error" {
			return Failure(reply.Code)
		}
		return Fields{"txn": reply.Txn}
	}
}

// replicate makes one attempt: read committed does not require that replicas converge.
func replicate(n *Node, txn [][3]any) {
	for _, node := range n.All {
		if peer := node; peer != n.ID {
			n.Go(func() { n.Call(peer, "execute", Fields{"txn": txn}) })
		}
	}
}
