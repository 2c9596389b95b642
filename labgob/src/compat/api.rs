//! The names of release 220e376. A public module re-exports the module of the same name here.

pub mod frame {

    #[deprecated(note = "use `stored_checksum`")]
    pub fn checksum(frame: &[u8]) -> Option<u32> {
        crate::frame::stored_checksum(frame)
    }
}
