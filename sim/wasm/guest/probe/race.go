//go:build go1.21

package probe

// Finds data races with vector clocks. Each shortcut forgets an access or adds an order, so it can
// hide a race, but never invent one.

import "unsafe"

// A server has a goroutine for each call, so clocks cannot have a part for each goroutine. They
// have one for each chain: a sequence of accesses, each of which happens before the next.
const chains = 16

type vector [chains]uint32

var (
	chainEnds vector
	lastTick  uint32
	// The clocks of locks, channels and atomic variables, by a hash of their address.
	published [4093]vector
)

func (g *goroutine) synchronize(address uint32, acquires, releases bool) {
	if g.ignoring > 0 {
		return
	}
	other := &published[address/4%uint32(len(published))]
	for chain := range other {
		if own, known := g.clock[chain], other[chain]; acquires && own < known {
			g.clock[chain] = known
		} else if releases && own > known {
			other[chain] = own
		}
	}
	g.isPublished = g.isPublished || releases
}

// tick extends a chain whose end the goroutine knows, or else the one that has rested longest.
func (g *goroutine) tick() {
	if g.clock[g.chain] != chainEnds[g.chain] {
		g.chain = 0
		for chain, end := range &chainEnds {
			if g.clock[chain] == end {
				g.chain = uint8(chain)
				break
			} else if end < chainEnds[g.chain] {
				g.chain = uint8(chain)
			}
		}
	}
	lastTick++
	chainEnds[g.chain], g.clock[g.chain], g.isPublished = lastTick, lastTick, false
}

type pastAccess struct {
	time   uint32
	site   Site
	chain  uint8
	bytes  uint8
	writes bool
}

// wordHistory has the latest accesses to 8 bytes of memory.
type wordHistory struct {
	word, cycle uint32
	past        [3]pastAccess
}

// A longer access counts only with its start.
const longestAccess = 512

var (
	histories [1 << 13]wordHistory
	hasRace   bool
)

func access(pointer unsafe.Pointer, size uintptr, site Site, writes bool) {
	g, from, cycle := enter(pointer)
	if from == 0 || size == 0 {
		leave()
		return
	}
	if g.isPublished || g.clock[g.chain] != chainEnds[g.chain] {
		g.tick()
	}
	now := pastAccess{time: g.clock[g.chain], site: site, chain: g.chain, writes: writes}
	end := from + uint32(min(size, longestAccess))
	for at := from; at < end; at = at&^7 + 8 {
		word := at / 8
		history := &histories[(word+word>>13*1021)%uint32(len(histories))]
		if history.word != word || history.cycle != cycle {
			*history = wordHistory{word: word, cycle: cycle}
		}
		now.bytes = uint8(0xff << (at % 8) & (1<<min(end-word*8, 8) - 1))
		history.add(g, &now)
	}
	if writes {
		g.noteWrite(from, end, site)
	} else if g.locks > 0 {
		g.noteRead(from / 8)
	}
	leave()
}

func (history *wordHistory) add(g *goroutine, now *pastAccess) {
	var replaced *pastAccess
	oldest := &history.past[0]
	for i := range history.past {
		past := &history.past[i]
		isOrdered := past.time <= g.clock[past.chain%chains]
		if !isOrdered && past.bytes&now.bytes != 0 && (past.writes || now.writes) && !hasRace {
			hasRace = true
			reportRace(now.site.Number(), flag(now.writes), past.site.Number(), flag(past.writes))
		}
		// Whatever would race with such an access also races with the new one.
		if isOrdered && past.bytes&^now.bytes == 0 && (now.writes || !past.writes) {
			*past, replaced = pastAccess{}, past
		} else if oldest.writes && !past.writes || oldest.writes == past.writes && past.time < oldest.time {
			oldest = past
		}
	}
	if replaced == nil {
		replaced = oldest
	}
	*replaced = *now
}

func (g *goroutine) noteWrite(from, end uint32, site Site) {
	if from-g.replyFrom < g.replySize {
		g.replySite = site
	}
	noteFieldWrite(from, end, site)
	for _, w := range delayed {
		w.noteWrite(g, from/8, (end-1)/8, site)
	}
}

func flag(value bool) uint32 {
	if value {
		return 1
	}
	return 0
}
