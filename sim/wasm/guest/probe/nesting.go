//go:build go1.21

package probe

// Provokes the deadlock of two goroutines that take two locks in opposite orders.

import (
	"slices"
	"sync"
	"time"
)

// Such a delay stops all that need the outer lock, so it is short and rare.
const (
	longestNestedDelay  = 30 * time.Millisecond
	nestedDelaysPerSite = 10
)

// A nesting has the addresses of two locks. A goroutine has asked for one while it held the other.
type nesting struct{ outer, inner uintptr }

var (
	latestNestings [32]nesting
	nestingCount   int
	// The site of each delay so far.
	nestedDelays []Site
)

// noteNesting returns whether the lock has also been held around one that this goroutine holds.
// That includes a second RLock, which waits for a writer that came in between.
func (g *goroutine) noteNesting(lock sync.Locker) (isOpposite bool) {
	for _, held := range holdings {
		if held.holder != g {
			continue
		}
		it := nesting{outer: addressOf(held.lock), inner: addressOf(lock)}
		if !slices.Contains(latestNestings[:], it) {
			latestNestings[nestingCount%len(latestNestings)] = it
			nestingCount++
		}
		isOpposite = isOpposite || slices.Contains(latestNestings[:], nesting{outer: it.inner, inner: it.outer})
	}
	return isOpposite
}

// delayNested gives another goroutine the time to take the lock first, if that could be fatal.
func (g *goroutine) delayNested(lock sync.Locker, site Site) {
	enter(nil)
	isOpposite, count := g.noteNesting(lock), 0
	for _, earlier := range nestedDelays {
		if earlier == site {
			count++
		}
	}
	leave()
	if !isOpposite || count >= nestedDelaysPerSite {
		return
	}
	span := min(time.Duration(askForDelay(site.Number())), longestNestedDelay)
	if span == 0 {
		return
	}
	Alone(func() { nestedDelays = append(nestedDelays, site) })
	Unordered(func() { time.Sleep(span) })
	reportDelay(site.Number(), 0, int64(span))
}
