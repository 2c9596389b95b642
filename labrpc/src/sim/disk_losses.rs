//! What a power failure takes from the files that a node could read before it.

use super::SimDisk;
use crate::sim::file_content::FileContent;
use crate::sim::file_names::Name;

/// A file that a power failure has damaged.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileLoss {
    /// Its name before the failure.
    pub file: String,
    /// How many of its bytes are missing or different. `None`: the name is gone.
    pub bytes: Option<u64>,
}

impl SimDisk {
    /// Copies the files that are not durable as they are.
    pub(in crate::sim) fn unsynced_files(&self) -> Vec<(Name, FileContent)> {
        let unsynced = self.current.0.iter().filter_map(|(name, id)| {
            let inode = &self.inodes[id];
            let is_named = self.durable.get(name) == Some(id);
            let is_durable = is_named && inode.pending.is_empty() && inode.cached.is_none();
            (!is_durable).then(|| (name.clone(), inode.current().into_owned()))
        });
        unsynced.collect()
    }

    /// Compares the result of [`SimDisk::unsynced_files`] with what a power failure has left.
    pub(in crate::sim) fn losses(&self, before: Vec<(Name, FileContent)>) -> Vec<FileLoss> {
        let losses = before.into_iter().map(|(name, old)| {
            let bytes = self.durable.get(&name).map(|id| {
                let new = &self.inodes[id].durable;
                let kept = old.stored().iter().take(new.len()).enumerate();
                let changed =
                    kept.filter(|(at, byte)| new.stored().get(*at).unwrap_or(&0) != *byte);
                (changed.count() + old.len().saturating_sub(new.len())) as u64
            });
            FileLoss { file: name.to_string(), bytes }
        });
        losses.filter(|it| it.bytes != Some(0)).collect()
    }
}

#[test]
fn a_power_failure_loses_unsynced_bytes_and_names() {
    let mut disk = SimDisk::default();
    for file in ["kept", "log"] {
        disk.append(file, "abc".into());
        disk.sync(disk.sync_point(file).unwrap());
    }
    disk.sync_dir();
    disk.append("log", "de".into());
    disk.write_at("log", 0, "x".into());
    disk.append("new", "f".into());
    let before = disk.unsynced_files();
    disk.fail_power(0, 0, || crate::sim::hash_rng::HashRng::new(0, [0; 3]));
    let loss = |file: &str, bytes| FileLoss { file: file.into(), bytes };
    assert_eq!(disk.losses(before), [loss("log", Some(3)), loss("new", None)]);
}
