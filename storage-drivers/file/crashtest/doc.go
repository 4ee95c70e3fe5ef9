// Package crashtest checks that a store keeps what it has acknowledged.
//
// A [Check] drives a store through a random history of batches on an in-memory disk (package faulty), with restarts,
// faults and reopenings. It records at which disk operation each batch was acknowledged. For each operation it then
// builds disks that a power loss at that point could leave, opens them, and compares their content with a model. On
// some it continues to write, and loses power again.
//
// [Damaged] compares a store whose files were damaged with its earlier content: every difference must have been
// reported.
//
// Both serve the tests of the file driver, but use only the contract of sdk/storage.
package crashtest
