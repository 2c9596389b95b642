//go:build go1.21

package probe

// What stands in place of the methods of locks: `mu.Lock()` becomes `Lock(&mu, 7)`.

import (
	"slices"
	"sync"
	"unsafe"
)

type holding struct {
	lock   sync.Locker
	holder *goroutine
	id     uint64
	site   Site
}

var holdings []holding

// Not all implementations of Locker can be compared.
func addressOf(lock sync.Locker) uintptr { return (*[2]uintptr)(unsafe.Pointer(&lock))[1] }

func hold(lock sync.Locker, site Site, isExclusive bool) {
	g, _, _ := enter(nil)
	// Code that is not instrumented may have unlocked it.
	for isExclusive && release(g, lock) {
	}
	holdings = append(holdings, holding{lock: lock, holder: g, id: goroutineID(), site: site})
	g.beginSection(g.locks == 0)
	g.locks++
	leave()
}

// release prefers the holding of this goroutine. It returns whether the lock had any.
func release(g *goroutine, lock sync.Locker) bool {
	found := -1
	for i := range holdings {
		if addressOf(holdings[i].lock) == addressOf(lock) && (found < 0 || holdings[i].holder == g) {
			found = i
		}
	}
	if found < 0 {
		return false
	}
	holder := holdings[found].holder
	holder.locks = max(holder.locks-1, 0)
	holdings = slices.Delete(holdings, found, found+1)
	return true
}

func beforeUnlock(lock sync.Locker) {
	ReportFields()
	g, _, _ := enter(nil)
	release(g, lock)
	g.endDelay()
	leave()
}

func Lock(lock sync.Locker, site Site) {
	delay(lock, site)
	lock.Lock()
	hold(lock, site, true)
}

func RLock(lock *sync.RWMutex, site Site) {
	delay(lock, site)
	lock.RLock()
	hold(lock, site, false)
}

func Unlock(lock sync.Locker, _ Site) {
	beforeUnlock(lock)
	lock.Unlock()
}

func RUnlock(lock *sync.RWMutex, _ Site) {
	beforeUnlock(lock)
	lock.RUnlock()
}

func Wait(condition *sync.Cond, site Site) {
	beforeUnlock(condition.L)
	condition.Wait()
	hold(condition.L, site, true)
}

// HoldsLock tells whether this goroutine holds a lock.
func HoldsLock() bool {
	g, _, _ := enter(nil)
	leave()
	return slices.ContainsFunc(slices.Clone(holdings), func(held holding) bool {
		if held.holder != g {
			return false
		}
		// Code that is not instrumented may have unlocked it.
		lock, can := held.lock.(interface{ TryLock() bool })
		isFree := can && lock.TryLock()
		if isFree {
			held.lock.Unlock()
		}
		return !isFree
	})
}
