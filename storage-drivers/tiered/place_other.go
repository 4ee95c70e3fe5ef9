//go:build !linux

package tiered

func fileID(string) string { return "" }

func mountID(string) string { return "" }

func isHardLinked(string) bool { return false }
