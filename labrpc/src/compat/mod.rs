//! The formats and names of earlier releases. This module converts them to today's, so that no
//! other module knows them.

mod joint_voters;
