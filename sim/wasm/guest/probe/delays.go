//go:build go1.21

package probe

// Delays a goroutine before a lock, and notices if it then relies on a value that is out of date.

import (
	"slices"
	"sync"
	"time"
)

const rememberedWords = 16

// pastReads has the last words of memory that a goroutine has read under a lock.
type pastReads struct {
	// 0 is none.
	words [rememberedWords]uint32
	// A bit for each word that its last critical section has read.
	isRecent uint16
	next     uint8
}

func (g *goroutine) noteRead(word uint32) {
	at := slices.Index(g.reads.words[:], word)
	if at < 0 {
		at = int(g.reads.next % rememberedWords)
		g.reads.words[at] = word
		g.reads.next++
	}
	g.reads.isRecent |= 1 << at
	if w := g.ownDelay(); w != nil {
		if at := slices.Index(w.reads.words[:], word); at >= 0 && w.isRewritten&(1<<at) == 0 {
			w.overwrittenBy[at] = 0
		}
	}
}

// Forget tells that the goroutine relies on nothing that it has read so far.
func Forget() {
	g, _, _ := enter(nil)
	g.reads = pastReads{}
	leave()
}

// HasWaited tells that the goroutine has waited for long, so that a delay is not the reason why its
// reads are old.
func HasWaited() {
	g, _, _ := enter(nil)
	g.reads.isRecent = 0
	leave()
}

// A delayedLock lasts until the end of the critical section that follows the delay.
type delayedLock struct {
	g     *goroutine
	site  Site
	span  time.Duration
	reads pastReads
	// For each of those words: who has written it, unless the goroutine has read it again.
	overwrittenBy [rememberedWords]Site
	// A bit for each word that the goroutine has written in turn.
	isRewritten uint16
	// Nil if no write will end the delay.
	woken                        chan struct{}
	hasWaited, hasLock, hasActed bool
}

var (
	delayed     []*delayedLock
	delayCounts = map[Site]int{}
)

func (g *goroutine) ownDelay() *delayedLock {
	for _, w := range delayed {
		if w.g == g && w.hasLock {
			return w
		}
	}
	return nil
}

func (w *delayedLock) noteWrite(writer *goroutine, first, last uint32, site Site) {
	w.hasActed = w.hasActed || w.g == writer
	for at, word := range &w.reads.words {
		switch {
		case word < first || word > last:
		case w.g == writer:
			w.isRewritten |= 1 << at
		case !w.hasLock:
			w.overwrittenBy[at] = site
			if w.woken != nil {
				writer.ignoring++
				close(w.woken)
				writer.ignoring--
				w.woken = nil
			}
		}
	}
}

// delay waits until another goroutine overwrites what this one has read under a lock, for as long
// as the plan allows. Without such a read, a delay would only be that of a slow network.
func delay(lock sync.Locker, site Site) {
	g, _, _ := enter(nil)
	leave()
	if g.locks > 0 {
		g.delayNested(lock, site)
		return
	}
	if g.reads.words[0] == 0 {
		return
	}
	span := time.Duration(askForDelay(site.Number()))
	if span == 0 {
		return
	}
	g.ignoring++
	woken, began, timer := make(chan struct{}), time.Now(), time.NewTimer(span)
	w := &delayedLock{g: g, site: site, reads: g.reads, woken: woken}
	Alone(func() {
		g.endDelay()
		delayed = append(delayed, w)
		// A lost wake-up needs a delay that outlasts the first write.
		if delayCounts[site]++; delayCounts[site]%3 == 0 {
			w.woken = nil
		}
	})
	select {
	case <-woken:
		timer.Stop()
	case <-timer.C:
	}
	g.ignoring--
	w.span, w.hasWaited = time.Since(began), true
}

// IsDelaying tells whether a goroutine is in a delay now.
func IsDelaying() (is bool) {
	Alone(func() { is = slices.ContainsFunc(delayed, func(w *delayedLock) bool { return !w.hasWaited }) })
	return is
}

// beginSection reports a delay only now, so that it is the last event before a panic in the section.
func (g *goroutine) beginSection(isOutermost bool) {
	if isOutermost {
		g.reads.isRecent = 0
	}
	for _, w := range delayed {
		if w.g == g && !w.hasLock {
			w.hasLock = true
			reportDelay(w.site.Number(), 0, int64(w.span))
		}
	}
}

// endDelay reports a goroutine that has acted after its delay, without a second look at a variable
// that has changed meanwhile.
func (g *goroutine) endDelay() {
	w := g.ownDelay()
	if w == nil {
		return
	}
	at := slices.Index(delayed, w)
	delayed = slices.Delete(delayed, at, at+1)
	var write Site
	for at, site := range &w.overwrittenBy {
		if site != 0 && w.reads.isRecent&(1<<at) != 0 && (write == 0 || w.isRewritten&(1<<at) != 0) {
			write = site
		}
	}
	if write != 0 && w.hasActed {
		reportDelay(w.site.Number(), write.Number(), int64(w.span))
	}
}
