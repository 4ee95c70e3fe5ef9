package buildinfo

// StoredFormat is the number of the data format that this build writes; see docs/reference/stored-formats.md.
const StoredFormat = 4
