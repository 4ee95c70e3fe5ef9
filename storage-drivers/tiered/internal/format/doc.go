// Package format encodes what the tiered driver stores: the blocks and tables of objects, and the entries of the
// manifest. The driver's README.md specifies them.
package format
