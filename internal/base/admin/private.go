package admin

import "os"

// CheckPrivate fails unless a path is a folder, not a link to one, that only this process's user can enter.
func CheckPrivate(folder string) error { return checkPrivate(folder, os.Geteuid()) }
