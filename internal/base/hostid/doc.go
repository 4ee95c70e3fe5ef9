// Package hostid identifies a boot of the machine and its files, in ways that a copy of a disk does not share.
package hostid
