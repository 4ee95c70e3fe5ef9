package namedsignal

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/windows"
)

// ErrNoReceiver means that there is no such process, or that it does not handle the signal.
var ErrNoReceiver = errors.New("no process with this id handles the signal")

func eventName(pid int, signal string) (*uint16, error) {
	return windows.UTF16PtrFromString(fmt.Sprintf(`Global\trellis-signal-%d-%s`, pid, signal))
}

// Send signals a process that has called [Notify] as the same user.
func Send(pid int, signal string) error {
	name, err := eventName(pid, signal)
	if err != nil {
		return err
	}
	event, err := windows.OpenEvent(windows.EVENT_MODIFY_STATE, false, name)
	if errors.Is(err, windows.ERROR_FILE_NOT_FOUND) {
		return ErrNoReceiver
	}
	if err != nil {
		return err
	}
	defer windows.CloseHandle(event)
	return windows.SetEvent(event)
}

// Notify calls receive, one call at a time, for each of the signals that this process gets until it exits. Of several
// pending signals, the first in the list comes first.
func Notify(signals []string, receive func(signal string)) error {
	events, err := createEvents(signals)
	if err != nil {
		return err
	}
	go func() {
		for {
			signalled, err := windows.WaitForMultipleObjects(events, false, windows.INFINITE)
			if err != nil {
				return // only invalid handles fail, and these are never closed
			}
			receive(signals[signalled-windows.WAIT_OBJECT_0])
		}
	}()
	return nil
}

func createEvents(signals []string) ([]windows.Handle, error) {
	access, err := ownUserOnly()
	if err != nil {
		return nil, fmt.Errorf("making the access list: %w", err)
	}
	var events []windows.Handle
	for _, signal := range signals {
		event, err := createEvent(signal, access)
		if err != nil {
			for _, created := range events {
				_ = windows.CloseHandle(created)
			}
			return nil, fmt.Errorf("creating the event for %q: %w", signal, err)
		}
		events = append(events, event)
	}
	return events, nil
}

// createEvent refuses an event that already exists, because its creator has chosen who may set it.
func createEvent(signal string, access *windows.SecurityAttributes) (windows.Handle, error) {
	name, err := eventName(os.Getpid(), signal)
	if err != nil {
		return 0, err
	}
	event, err := windows.CreateEvent(access, 0, 0, name)
	if errors.Is(err, windows.ERROR_ALREADY_EXISTS) {
		_ = windows.CloseHandle(event)
	}
	return event, err
}

// ownUserOnly returns the attributes of an object that only the user of this process can open.
func ownUserOnly() (*windows.SecurityAttributes, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}
	descriptor, err := windows.SecurityDescriptorFromString(fmt.Sprintf("D:P(A;;GA;;;%s)", user.User.Sid))
	if err != nil {
		return nil, err
	}
	size := uint32(unsafe.Sizeof(windows.SecurityAttributes{}))
	return &windows.SecurityAttributes{Length: size, SecurityDescriptor: descriptor}, nil
}
