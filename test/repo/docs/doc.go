// Package docs tests what the documents of this repository say: links lead somewhere, and the configurations that they
// show pass the program's -t. test/README.md says which blocks count as configurations, and how to mark a fragment.
package docs
