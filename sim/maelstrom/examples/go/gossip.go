// Sets and counters. Both are a growing set of facts: numbers with unique names.

package main

import (
	"fmt"
	"maps"
	"strconv"
	"time"
)

var gossipVariants = []string{"no-retry", "journal", "no-sync"}

type gossip struct {
	node   *Node
	known  map[string]bool
	values []int
	// For each neighbor: the facts that it has not confirmed.
	unsent  map[string]map[string]int
	journal *journal
}

func newGossip(n *Node, neighbors []string) *gossip {
	g := &gossip{node: n, known: map[string]bool{}, unsent: map[string]map[string]int{}}
	for _, neighbor := range neighbors {
		if peer := neighbor; peer != n.ID {
			g.unsent[peer] = map[string]int{}
			n.Go(func() { g.inform(peer) })
		}
	}
	if variant("journal") || variant("no-sync") {
		g.journal = openJournal(n.ID, func(facts map[string]int) { g.learn("", facts) })
	}
	n.On["gossip"] = func(m Message) Fields { return g.learn(m.Src, m.Body.Facts) }
	return g
}

func (g *gossip) learn(from string, facts map[string]int) Fields {
	maps.DeleteFunc(facts, func(name string, _ int) bool { return g.known[name] })
	if g.journal != nil && len(facts) > 0 {
		g.journal.append(facts)
	}
	for name, value := range facts {
		g.known[name], g.values = true, append(g.values, value)
	}
	for peer, unsent := range g.unsent {
		if peer != from {
			maps.Copy(unsent, facts)
		}
	}
	return Fields{}
}

func (g *gossip) inform(peer string) {
	for {
		g.node.Sleep(100 * time.Millisecond)
		if batch := g.unsent[peer]; len(batch) > 0 {
			g.unsent[peer] = map[string]int{}
			g.node.Go(func() {
				reply := g.node.Call(peer, "gossip", Fields{"facts": batch})
				if reply.Type == "error" && !variant("no-retry") {
					maps.Copy(g.unsent[peer], batch)
				}
			})
		}
	}
}

func (g *gossip) add(element int) Fields {
	return g.learn("", map[string]int{strconv.Itoa(element): element})
}

func broadcast(n *Node) {
	var g *gossip
	n.On["topology"] = func(m Message) Fields {
		if g == nil {
			g = newGossip(n, m.Body.Topology[n.ID])
		}
		return Fields{}
	}
	n.On["broadcast"] = func(m Message) Fields { return g.add(m.Body.Message) }
	n.On["read"] = func(Message) Fields { return Fields{"messages": g.values} }
}

func set(n *Node) {
	g := newGossip(n, n.All)
	n.On["add"] = func(m Message) Fields { return g.add(m.Body.Element) }
	n.On["read"] = func(Message) Fields { return Fields{"value": g.values} }
}

func counter(n *Node) {
	g := newGossip(n, n.All)
	n.On["add"] = func(m Message) Fields {
		return g.learn("", map[string]int{fmt.Sprint(m.Src, "-", m.Body.MsgID): m.Body.Delta})
	}
	n.On["read"] = func(Message) Fields {
		sum := 0
		for _, delta := range g.values {
			sum += delta
		}
		return Fields{"value": sum}
	}
}
