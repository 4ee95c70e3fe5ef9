//go:build !linux

package tiered

func fileID(string) string { return "" }
