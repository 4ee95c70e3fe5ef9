// Package diary is a minimal example storage driver. It appends each batch as a line to one file, and keeps all data in
// memory too. It suits only small stores: the file never shrinks, and opening reads all of it.
package diary
