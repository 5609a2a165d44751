package hostcheck

import "github.com/vzcluster/vzcluster/internal/apparmor"

func appArmor() Result {
	if !apparmor.Enabled() {
		return ok("not enabled")
	}
	if err := apparmor.Check(); err != nil {
		return warn("the host's profiles would confine programs in containers, which then cannot migrate live: "+err.Error(),
			"mount -t securityfs securityfs /sys/kernel/security")
	}
	return ok("enabled; containers start in a policy namespace without profiles")
}
