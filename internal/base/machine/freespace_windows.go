package machine

import "golang.org/x/sys/windows"

// FreeSpace returns the bytes available in the file system of dir, or 0 if that is unknown.
func FreeSpace(dir string) int64 {
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return 0
	}
	var free uint64
	if err := windows.GetDiskFreeSpaceEx(name, &free, nil, nil); err != nil {
		return 0
	}
	return int64(free)
}
