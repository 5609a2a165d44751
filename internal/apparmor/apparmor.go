// Package apparmor keeps the host's AppArmor profiles off containers.
//
// A profile attaches to a program by its path, whatever the root that the path begins at. So the host's profile for a daemon would confine that
// daemon in every guest, by rules made for other files, and CRIU could not move it. Only the profiles of a task's own policy namespace attach,
// so containers run in one that has none.
//
// Within that namespace its tasks read as "unconfined". A CRIU that runs there records no label, and its images suit any host.
package apparmor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
)

const (
	namespace  = "vzcluster"
	namespaces = "/sys/kernel/security/apparmor/policy/namespaces"
)

// Label is what AppArmor confines a task with, as the host sees it.
type Label string

// The labels that confine nothing.
const (
	Unconfined Label = "unconfined"                    // in the host's namespace, or on a host without AppArmor
	Apart      Label = ":" + namespace + ":unconfined" // in the containers' namespace
)

// Enabled tells whether the kernel runs AppArmor.
func Enabled() bool { return enabled() }

var enabled = sync.OnceValue(func() bool {
	b, _ := os.ReadFile("/sys/module/apparmor/parameters/enabled") // missing in a kernel without it
	return strings.HasPrefix(string(b), "Y")
})

// Of returns a thread's label. It is empty if the thread has exited.
func Of(tid int) Label {
	if !enabled() {
		return Unconfined
	}
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/attr/apparmor/current", tid))
	return Label(strings.TrimRight(string(b), "\x00\n"))
}

// Check tells why [Enter] could not make the namespace. It changes nothing.
func Check() error {
	_, err := os.Stat(namespaces)
	return err
}

// Enter moves the calling thread, and so the processes that it starts, into the containers' namespace, which it makes if need be. There is no way
// back: the thread must be locked, and end afterwards. On a host without AppArmor it does nothing.
func Enter() error {
	if !enabled() || change() == nil {
		return nil
	}
	if err := os.Mkdir(namespaces+"/"+namespace, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("create an AppArmor namespace: %w", err)
	}
	return change()
}

// Join is [Enter] if the process pid is in that namespace. Containers that an earlier release has started are not.
func Join(pid int) error {
	if Of(pid) != Apart {
		return nil
	}
	return change()
}

func change() error {
	f, err := os.OpenFile("/proc/thread-self/attr/apparmor/current", os.O_WRONLY, 0)
	if err == nil {
		defer f.Close()
		_, err = f.WriteString("changeprofile " + string(Apart))
	}
	if err != nil {
		return fmt.Errorf("enter the AppArmor namespace %s: %w", namespace, err)
	}
	return nil
}
