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
	if acquires {
		g.clock.raise(other)
	}
	if releases {
		other.raise(&g.clock)
		g.isPublished = true
	}
}

// raise has no loop, because Go compiles each jump back to a slow dispatch in WebAssembly.
func (v *vector) raise(o *vector) {
	v[0], v[1], v[2], v[3] = max(v[0], o[0]), max(v[1], o[1]), max(v[2], o[2]), max(v[3], o[3])
	v[4], v[5], v[6], v[7] = max(v[4], o[4]), max(v[5], o[5]), max(v[6], o[6]), max(v[7], o[7])
	v[8], v[9], v[10], v[11] = max(v[8], o[8]), max(v[9], o[9]), max(v[10], o[10]), max(v[11], o[11])
	v[12], v[13], v[14], v[15] = max(v[12], o[12]), max(v[13], o[13]), max(v[14], o[14]), max(v[15], o[15])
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

// A use is reading or writing, perhaps atomically.
type use uint8

const (
	reading    use = 0
	writing    use = 1
	atomically use = 2
)

type pastAccess struct {
	time uint32
	site Site
	// With the bit underLock.
	chain    uint8
	bytes    uint8
	writes   bool
	isAtomic bool
}

// A further field would make each history a third larger.
const underLock = 0x80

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

func access(pointer unsafe.Pointer, size uintptr, site Site, how use) {
	g, from, cycle := enter(pointer)
	if from == 0 || size == 0 {
		leave()
		return
	}
	writes, isAtomic := how&writing != 0, how&atomically != 0
	if isAtomic {
		// The operation follows this call, and its order counts for its own access.
		g.synchronize(from, true, false)
	}
	if g.isPublished || g.clock[g.chain] != chainEnds[g.chain] {
		g.tick()
	}
	now := pastAccess{time: g.clock[g.chain], site: site, chain: g.chain, writes: writes, isAtomic: isAtomic}
	if g.locks > 0 {
		now.chain |= underLock
	}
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

// isMoreSuspect tells which of two accesses in a race is the likelier mistake. A write under a read
// lock counts as locked, so the write is the suspect if both are.
func (a *pastAccess) isMoreSuspect(other *pastAccess) bool {
	isLocked, isOtherLocked := a.chain&underLock != 0, other.chain&underLock != 0
	return isOtherLocked && (!isLocked || a.writes && !other.writes)
}

func (history *wordHistory) add(g *goroutine, now *pastAccess) {
	var replaced *pastAccess
	oldest := &history.past[0]
	for i := range history.past {
		past := &history.past[i]
		isOrdered := past.time <= g.clock[past.chain%chains]
		conflicts := (past.writes || now.writes) && !(past.isAtomic && now.isAtomic)
		if !isOrdered && past.bytes&now.bytes != 0 && conflicts && !hasRace {
			hasRace = true
			reportRace(now.site.Number(), flag(now.writes), past.site.Number(), flag(past.writes), flag(past.isMoreSuspect(now)))
		}
		// Whatever would race with such an access also races with the new one.
		if isOrdered && past.bytes&^now.bytes == 0 && (now.writes || !past.writes) && (past.isAtomic || !now.isAtomic) {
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
	noteFieldWrite(g, from, end, site)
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
