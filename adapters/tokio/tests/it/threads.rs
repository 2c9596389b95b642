//! The threads of a node: their order, their waits, and their end.

use crate::lab::{assert_has, failure_of, run, run_with, sleep};
use sim::prelude::*;
use sim_tokio::TokioService;
use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

#[test]
fn the_seed_alone_decides_the_order_of_threads() {
    let script = || async {
        let order = Mutex::new(String::new());
        let order = &order;
        thread::scope(|scope| {
            for letter in 'a'..='d' {
                scope.spawn(move || order.lock().unwrap().push(letter));
            }
        });
        Ok(order.lock().unwrap().clone())
    };
    let orders = || Vec::from_iter((0..10).map(|seed| run_with(seed, &[], script)));
    assert_eq!(orders(), orders());
    assert!(BTreeSet::from_iter(orders()).len() > 3, "{:?}", orders());
}

#[test]
fn sleeps_and_timeouts_take_simulated_time() {
    let said = run(|| async {
        let start = Instant::now();
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || {
            thread::sleep(Duration::from_millis(300));
            sender.send(())
        });
        let early = receiver.recv_timeout(Duration::from_millis(100)).is_err();
        receiver.recv()?;
        let lock = Mutex::new(());
        drop(Condvar::new().wait_timeout(lock.lock().unwrap(), Duration::from_millis(200)));
        Ok(format!("{early} {}", start.elapsed().as_millis()))
    });
    assert_eq!(said, "true 500");
}

#[test]
fn a_blocking_job_can_wait_for_a_task_and_start_a_runtime() {
    let said = run(|| async {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let mut jobs = tokio::task::JoinSet::new();
        jobs.spawn_blocking(|| {
            let runtime = tokio::runtime::Runtime::new().unwrap();
            runtime.block_on(async { tokio::spawn(receiver).await.unwrap().unwrap() })
        });
        sleep(10).await;
        tokio::spawn(async { tokio::task::block_in_place(|| sender.send("sent")) });
        Ok(jobs.join_all().await.concat())
    });
    assert_eq!(said, "sent");
}

#[test]
fn sockets_of_the_standard_library_block_only_their_thread() {
    let said = run(|| async {
        let listener = std::net::TcpListener::bind("0.0.0.0:7")?;
        let reader = thread::spawn(move || {
            let mut bytes = Vec::new();
            listener.accept()?.0.read_to_end(&mut bytes)
        });
        let mut stream = std::net::TcpStream::connect("s1:7")?;
        stream.set_read_timeout(Some(Duration::from_millis(10)))?;
        let timeout = stream.read(&mut [0]).unwrap_err().kind();
        let written = stream.write(&vec![0; 1 << 20])?;
        drop(stream);
        Ok(format!("{timeout:?} {written} {}", reader.join().unwrap()?))
    });
    assert_eq!(said, "WouldBlock 1048576 1048576");
}

#[test]
fn the_locks_of_c_wait_in_the_simulation() {
    static mut MUTEX: libc::pthread_mutex_t = libc::PTHREAD_MUTEX_INITIALIZER;
    let said = run(|| async {
        let start = Instant::now();
        // SAFETY: the mutex is valid, and each thread unlocks what it has locked.
        let hold = || unsafe {
            libc::pthread_mutex_lock(&raw mut MUTEX);
            thread::sleep(Duration::from_millis(100));
            libc::pthread_mutex_unlock(&raw mut MUTEX);
        };
        [hold; 3].map(thread::spawn).into_iter().for_each(|it| it.join().unwrap());
        Ok(start.elapsed().as_millis().to_string())
    });
    assert_eq!(said, "300");
}

#[test]
fn time_passes_while_a_thread_yields_or_watches_the_clock() {
    let said = run(|| async {
        let is_done = Arc::new(AtomicBool::new(false));
        let flag = is_done.clone();
        thread::spawn(move || {
            let start = Instant::now();
            while start.elapsed() < Duration::from_millis(20) {}
            flag.store(true, Relaxed);
        });
        while !is_done.load(Relaxed) {
            thread::yield_now();
        }
        Ok("done".into())
    });
    assert_eq!(said, "done");
}

#[test]
fn a_thread_drops_its_values_when_it_ends_but_not_in_a_crash() {
    static DROPS: AtomicU32 = AtomicU32::new(0);
    struct Counted;
    impl Drop for Counted {
        fn drop(&mut self) {
            DROPS.fetch_add(1, Relaxed);
        }
    }
    thread_local!(static LOCAL: Counted = const { Counted });
    let faults = [
        (50, Action::Crash { who: Selector::All, power: false }),
        (60, Action::Restart(Selector::All)),
    ];
    let said = run_with(0, &faults, || async {
        if std::fs::exists("started")? {
            return Ok(DROPS.load(Relaxed).to_string());
        }
        std::fs::write("started", "")?;
        thread::spawn(|| LOCAL.with(|_| ())).join().unwrap();
        thread::spawn(|| {
            let _counted = Counted;
            LOCAL.with(|_| thread::sleep(Duration::from_secs(1)));
        });
        let _counted = Counted;
        std::future::pending().await
    });
    assert_eq!(said, "1");
}

#[test]
fn a_deadlock_is_reported_with_its_places() {
    fn take(first: &Mutex<()>, second: &Mutex<()>) {
        let _first = first.lock();
        thread::sleep(Duration::from_millis(1));
        drop(second.lock());
    }
    fn forwards(locks: &[Mutex<()>; 2]) {
        take(&locks[0], &locks[1]);
    }
    fn backwards(locks: &[Mutex<()>; 2]) {
        take(&locks[1], &locks[0]);
    }
    let serve = async |_| {
        let _listener = std::net::TcpListener::bind("0.0.0.0:7")?;
        let locks = Default::default();
        thread::scope(|scope| {
            scope.spawn(|| forwards(&locks));
            backwards(&locks);
        });
        Ok(())
    };
    let ask = async |(), _, _| {
        let mut stream = tokio::net::TcpStream::connect("s1:7").await?;
        Ok(tokio::io::AsyncReadExt::read_u8(&mut stream).await.map(drop)?)
    };
    let service = TokioService::new("stuck", serve, async |_| Ok(())).operation("Ask", ask);
    let report = failure_of(|| service.rate(1).without_replay().test(1));
    let report = Vec::from_iter(report.split_whitespace()).join(" ");
    for part in ["Blocked at the end:", "forwards", "backwards", "waits for a lock"] {
        assert_has(&report, part);
    }
}

#[test]
fn a_node_has_one_processor_and_the_same_memory_on_each_machine() {
    let said = run(|| async {
        // SAFETY: the call has no preconditions.
        let bytes =
            unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) * libc::sysconf(libc::_SC_PAGESIZE) };
        Ok(format!("{} {}", thread::available_parallelism()?, bytes >> 30))
    });
    assert_eq!(said, "1 4");
}
