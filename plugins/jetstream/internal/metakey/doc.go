// Package metakey finds misspelt trellis.* keys in the metadata of streams and consumers.
//
// Such a key would be stored and have no effect, so data would go to the wrong store or pass unfiltered. Only entries
// that a request adds or changes are checked, so that what is stored already stays usable.
package metakey
