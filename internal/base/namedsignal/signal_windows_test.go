package namedsignal

import (
	"crypto/rand"
	"errors"
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/windows"
)

func TestSignalArrivesEachTime(t *testing.T) {
	t.Parallel()
	first, second := rand.Text(), rand.Text()
	received := make(chan string)
	if err := Notify([]string{first, second}, func(signal string) { received <- signal }); err != nil {
		t.Fatal(err)
	}
	for _, signal := range []string{second, first, first} {
		if err := Send(os.Getpid(), signal); err != nil {
			t.Fatal(err)
		}
		if got := <-received; got != signal {
			t.Errorf("received %q, want %q", got, signal)
		}
	}
}

func TestSignalWithoutReceiverIsAnError(t *testing.T) {
	t.Parallel()
	if err := Send(os.Getpid(), rand.Text()); !errors.Is(err, ErrNoReceiver) {
		t.Errorf("got %v, want %v", err, ErrNoReceiver)
	}
}

func TestExistingEventIsRefused(t *testing.T) {
	t.Parallel()
	signal := rand.Text()
	event, err := createEvent(signal, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer windows.CloseHandle(event)
	if err := Notify([]string{signal}, func(string) {}); !errors.Is(err, windows.ERROR_ALREADY_EXISTS) {
		t.Errorf("got %v, want %v", err, windows.ERROR_ALREADY_EXISTS)
	}
}

func TestOnlyTheOwnUserHasAccess(t *testing.T) {
	t.Parallel()
	events, err := createEvents([]string{rand.Text()})
	if err != nil {
		t.Fatal(err)
	}
	defer windows.CloseHandle(events[0])
	descriptor, err := windows.GetSecurityInfo(events[0], windows.SE_KERNEL_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		t.Fatal(err)
	}
	list, _, err := descriptor.DACL()
	if err != nil || list == nil || list.AceCount != 1 {
		t.Fatalf("the access list is %v, want one entry: %v", descriptor, err)
	}
	var entry *windows.ACCESS_ALLOWED_ACE
	if err := windows.GetAce(list, 0, &entry); err != nil {
		t.Fatal(err)
	}
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		t.Fatal(err)
	}
	if allowed := (*windows.SID)(unsafe.Pointer(&entry.SidStart)); !allowed.Equals(user.User.Sid) {
		t.Errorf("%v has access, want %v", allowed, user.User.Sid)
	}
}
