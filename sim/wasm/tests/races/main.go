// Command races executes the case that its argument names. The name says whether it has a data race.
// `go run -race . NAME` must agree.
package main

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

type entry struct{ term, index int }

type server struct {
	sync.Mutex
	rw      sync.RWMutex
	term    int
	a, b    bool
	log     []entry
	votes   map[int]bool
	isReady atomic.Bool
	dead    int32
}

var global int

// inTurn starts each function when the last one has ended, but gives them no order.
func inTurn(all ...func()) {
	for i, one := range all {
		go func(pause time.Duration, one func()) {
			time.Sleep(pause)
			one()
		}(time.Duration(i)*20*time.Millisecond, one)
	}
	time.Sleep(time.Duration(len(all)+1) * 20 * time.Millisecond)
}

func locked(lock sync.Locker, change func()) func() {
	return func() {
		lock.Lock()
		defer lock.Unlock()
		change()
	}
}

var cases = map[string]func(s *server){
	"racy-field":       func(s *server) { inTurn(locked(s, func() { s.term++ }), func() { use(s.term) }) },
	"racy-before-lock": func(s *server) { inTurn(func() { use(s.term) }, locked(s, func() { s.term++ })) },
	"racy-global":      func(*server) { inTurn(func() { global = 1 }, func() { global = 2 }) },
	"racy-local": func(*server) {
		votes := 0
		inTurn(func() { votes++ }, func() { votes++ })
	},
	"racy-element": func(s *server) { inTurn(func() { use(s.log[1]) }, func() { s.log[1].term = 2 }) },
	"racy-map":     func(s *server) { inTurn(func() { s.votes[1] = true }, func() { use(len(s.votes)) }) },
	"racy-append": func(s *server) {
		sent := s.log[1:]
		inTurn(func() { use(sent[0]) }, func() { s.log = append(s.log[:1], entry{}) })
	},
	"racy-copy": func(s *server) {
		inTurn(func() { copy(make([]entry, 2), s.log) }, func() { s.log[0] = entry{} })
	},
	"racy-read-lock": func(s *server) {
		write := locked(s.rw.RLocker(), func() { s.term++ })
		inTurn(write, write)
	},
	"racy-write-under-read-lock": func(s *server) {
		inTurn(locked(s.rw.RLocker(), func() { use(s.term) }), locked(s.rw.RLocker(), func() { s.term = 1 }))
	},
	"racy-two-locks": func(s *server) {
		inTurn(locked(s, func() { s.term++ }), locked(&s.rw, func() { s.term++ }))
	},
	"racy-after-call": func(s *server) { inTurn(func() { use(s.term) }, func() { s.term = one() }) },
	"racy-loop-variable": func(s *server) {
		for i := range s.log {
			go func() { use(i) }()
			time.Sleep(20 * time.Millisecond)
		}
	},
	"racy-among-many": func(s *server) {
		for i := 0; i < 100; i++ {
			go locked(s, func() { s.a = true })()
		}
		inTurn(func() {}, locked(s, func() { s.term++ }), func() { use(s.term) })
	},
	"racy-atomic-write": func(s *server) {
		inTurn(func() { atomic.StoreInt32(&s.dead, 1) }, func() { use(s.dead) })
	},
	"racy-atomic-read": func(s *server) {
		inTurn(func() { s.dead = 1 }, func() { use(atomic.LoadInt32(&s.dead)) })
	},
	"racy-close": func(*server) {
		terms := make(chan int, 1)
		inTurn(func() { terms <- 1 }, func() { close(terms) })
	},
	"racy-string": func(*server) {
		text := make([]byte, 2)
		inTurn(func() { text[1] = 'a' }, func() { use(string(text)) })
	},
	"racy-two-timers": func(s *server) {
		go func() { s.term++; <-time.After(time.Millisecond) }()
		<-time.After(20 * time.Millisecond)
		use(s.term)
	},

	"mutex":      func(s *server) { inTurn(locked(s, func() { s.term++ }), locked(s, func() { s.term++ })) },
	"neighbours": func(s *server) { inTurn(func() { s.a = true }, func() { s.b = true }) },
	"read-lock": func(s *server) {
		read, write := locked(s.rw.RLocker(), func() { use(s.term) }), locked(&s.rw, func() { s.term++ })
		inTurn(read, write, read, read, write)
	},
	"try-lock": func(s *server) {
		inTurn(locked(s, func() { s.term++ }), func() {
			if s.TryLock() {
				s.term++
			}
		})
	},
	"channel": func(s *server) {
		for _, terms := range []chan int{make(chan int), make(chan int, 1)} {
			go func(terms chan int) {
				time.Sleep(time.Millisecond)
				terms <- s.term + 1
			}(terms)
			s.term = <-terms
		}
	},
	"key-from-channel": func(s *server) {
		keys := make(chan int)
		go func() { s.votes[1] = true; keys <- 1 }()
		use(s.votes[<-keys])
	},
	"select-and-context": func(s *server) {
		ended, end := context.WithCancel(context.Background())
		go func() { s.term++; end() }()
		select {
		case <-ended.Done():
			s.term++
		case <-time.After(time.Hour):
		}
	},
	"condition": func(s *server) {
		changed := sync.NewCond(&s.Mutex)
		go locked(s, func() { s.term++; changed.Signal() })()
		s.Lock()
		for s.term == 0 {
			changed.Wait()
		}
		s.Unlock()
	},
	"wait-group": func(s *server) {
		var all sync.WaitGroup
		for i := range s.log {
			all.Add(1)
			go func(i int) { s.log[i].term++; all.Done() }(i)
		}
		all.Wait()
		use(s.log[0], s.log[1])
	},
	"once": func(s *server) {
		var once sync.Once
		read := func() { once.Do(func() { s.term++ }); use(s.term) }
		inTurn(read, read)
	},
	"atomic": func(s *server) {
		inTurn(func() { s.term++; s.isReady.Store(true) }, func() {
			if s.isReady.Load() {
				s.term++
			}
		})
	},
	"atomic-functions": func(s *server) {
		add := func() { atomic.AddInt32(&s.dead, 1) }
		inTurn(func() { s.dead = 1; add() }, func() { use(atomic.LoadInt32(&s.dead)) }, add)
	},
	"close-after-send": func(*server) {
		terms := make(chan int)
		defer close(terms)
		go func() { terms <- 1 }()
		<-terms
	},
	"sync-map-and-pool": func(*server) {
		var all sync.Map
		pool := sync.Pool{New: func() any { return new(entry) }}
		reuse := func() { it := pool.Get().(*entry); it.term++; pool.Put(it) }
		inTurn(reuse, reuse, func() { it := new(entry); it.term++; all.Store(1, it) }, func() {
			it, _ := all.Load(1)
			use(it.(*entry).term)
		})
	},
	"timer": func(s *server) {
		s.term++
		time.AfterFunc(time.Millisecond, func() { s.term++ })
		inTurn()
	},
	"reused-memory": func(*server) {
		fill := func() {
			for i := 0; i < 20_000; i++ {
				it := &server{}
				it.term++
				last.Store(it)
			}
		}
		inTurn(fill, fill)
	},
	"meaning": meaning,
}

var last atomic.Pointer[server]

func one() int { return 1 }

//go:noinline
func use(...any) {}

func main() {
	cases[os.Args[1]](&server{log: make([]entry, 2), votes: map[int]bool{}})
	fmt.Println("done")
}
