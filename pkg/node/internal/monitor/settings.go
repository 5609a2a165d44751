package monitor

// #include "settings.h"
import "C"

// CoredumpFilter is that of a monitor's command.
const CoredumpFilter = C.VZ_COREDUMP_FILTER

// ResetThread gives the calling thread, which must end afterwards, the settings of a monitor's command. They are the kernel's defaults, so
// that a container inherits the same from every agent, whether it is started or restored.
func ResetThread() { C.vz_reset_thread() }
