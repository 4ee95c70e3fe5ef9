// Package roster keeps the definitions of a stream's consumers in the meta group, so that they outlive its data.
//
// The stream decides which consumers exist, which needs no meta leader. Its leader's [Recorder] copies the changes to
// the meta group in batches. Each batch has a version, which is committed to the stream first. So a stream whose
// version is below the meta group's has lost data, and [Restore] corrects it from the record. In every other case the
// record is corrected from the stream, which needs no tombstones.
//
// The stream stores its version as a source offset, which is replicated, moved and lost together with its consumers.
package roster
