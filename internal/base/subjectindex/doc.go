// Package subjectindex finds the owners of the subjects that overlap a given subject, such as the streams that capture
// it or the work queue consumers that filter it.
//
// It differs from subject.Tree in keeping literal subjects in the token tree too. A query with wildcards therefore
// visits only the branches that its literal tokens allow.
package subjectindex
