package main

import (
	"fmt"
	"sync"
)

type list[T any] struct {
	next  *list[T]
	value T
}

func (l *list[T]) push(value T) *list[T] { return &list[T]{next: l, value: value} }

type tree struct {
	*sync.RWMutex
	nodes []entry
	grid  [2][2]int
	run   func() int
}

func (t *tree) grow() int {
	t.nodes = append(t.nodes[:len(t.nodes):len(t.nodes)], entry{})
	return len(t.nodes)
}

func (e entry) sum() int { return e.term + e.index }

// meaning has code that a careless rewrite would break or change.
func meaning(s *server) {
	t := &tree{RWMutex: &sync.RWMutex{}, nodes: []entry{{}}, run: one}
	t.RLock()
	defer t.RUnlock()
	t.nodes[0].term = t.grow()
	(*t).grid[1][len(t.grid)-1] += t.run()
	t.nodes[0], t.nodes[1] = t.nodes[1], t.nodes[0]
	order := []int{0, 1}
	order[order[0]] = 7 * one()
	var l *list[any]
	l = l.push(1).push("two")
	l, l.next.value = l.next, fmt.Sprint(3)
	things := append([]any{}, 1, "a", nil)
	bytes := append(make([]byte, 0, 4), "ab"...)
	copy(bytes, "c")
	byName := map[string]entry{"x": {term: 4}}
	found, has := byName["x"]
	byName["y"], s.a = entry{index: byName["x"].term}, has
	if s.term = one(); s.term > 0 {
		delete(byName, "x")
	}
	sum, method := entry.sum, t.nodes[1].sum
	switch it := things[0].(type) {
	case *entry, nil:
	case int:
		func() { it++ }()
		global = it
	}
	for s.log[0].index = range t.grid {
	}
	got := fmt.Sprint(t.nodes, t.grid, order, l.value, things, string(bytes), sum(found), method(), byName, global, s.log)
	if want := "[{0 0} {2 0}] [[0 0] [0 1]] [7 1]3[1 a <nil>]cb4 2 map[y:{0 4}] 2 [{0 1} {0 0}]"; got != want {
		panic(got)
	}
}
