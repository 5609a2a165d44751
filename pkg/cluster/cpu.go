package cluster

import (
	"fmt"
	"slices"
	"strings"
)

// systemFlags are flags in /proc/cpuinfo that stand for no instruction that a container can use. Any other flag, including one that a future kernel adds,
// must be present on a migration's target, unless both hosts report CPUID.
var systemFlags = flagSet(
	// Paging, interrupts, machine checks and other privileged features.
	"vme de pse msr pae mce apic mtrr pge mca pat pse36 pn ss ht pbe mp fxsr_opt pdpe1gb up monitor cid xtpr pcid dca x2apic invpcid invpcid_single smep smap umip",
	"cmp_legacy extapic cr8_legacy osvw skinit wdt tce nodeid_msr topoext xtopology extd_apicid amd_dcm cpuid_fault wbnoinvd xsaves xsaveerptr pconfig fred",
	"overflow_recov succor smca split_lock_detect bus_lock_detect intel_ppin amd_ppin arch_capabilities ibt",
	// Speculation controls.
	"pti kaiser md_clear flush_l1d ibrs ibrs_enhanced ibpb ibpb_exit_to_user stibp ssbd virt_ssbd amd_ssbd spec_ctrl intel_stibp retpoline retpoline_amd rsb_ctxsw amd_ibpb_ret",
	// Virtualization and memory encryption.
	"hypervisor vmx smx svm tpr_shadow vnmi flexpriority ept ept_ad vpid vmmcall npt lbrv svm_lock nrip_save tsc_scale vmcb_clean flushbyasid decodeassists",
	"pausefilter pfthreshold avic x2avic v_vmsave_vmload vgif v_spec_ctrl sme sev sev_es sev_snp debug_swap tme tdx_guest tdx_host_platform",
	// Timers, power and temperature.
	"constant_tsc nonstop_tsc nonstop_tsc_s3 tsc_reliable tsc_known_freq tsc_adjust tsc_deadline_timer art arat acpi tm tm2 est aperfmperf rapl cpb epb hw_pstate",
	"proc_feedback acc_power cppc dtherm ida pln pts hwp hwp_notify hwp_act_window hwp_epp hwp_pkg_req hfi",
	// Profiling and cache allocation.
	"dts dtes64 ds_cpl pdcm sdbg arch_perfmon pebs bts ibs brs irperf bpext ptsc perfctr_core perfctr_nb perfctr_llc perfmon_v2 amd_lbr_v2 amd_lbr_pmc_freeze",
	"arch_lbr intel_pt cat_l2 cat_l3 cdp_l2 cdp_l3 mba rdt_a cqm cqm_llc cqm_occup_llc cqm_mbm_total cqm_mbm_local",
	// Hints on the speed of instructions that every CPU has.
	"rep_good erms fsrm",
)

func flagSet(lines ...string) map[string]bool {
	set := map[string]bool{}
	for _, flag := range strings.Fields(strings.Join(lines, " ")) {
		set[flag] = true
	}
	return set
}

// incompatibleCPU tells why processes that run on src cannot continue on the CPU of dst; empty if they can.
func incompatibleCPU(src, dst Node) string {
	a, b := src.Info.Features, dst.Info.Features
	var lacks []string
	var added uint32 // registers that only dst has
	if len(a.CPUID) == 0 || len(b.CPUID) == 0 {
		lacks = lackedInFlags(a, b)
	} else {
		lacks, added = lackedInCPUID(a, b), b.CPUID["xcr0"]&^a.CPUID["xcr0"]
		if len(lacks) == 0 {
			lacks = componentNames(a.CPUID["xcr0"] &^ b.CPUID["xcr0"])
		}
	}
	if n := len(lacks); n > 0 {
		if n > 5 {
			lacks = append(lacks[:5], fmt.Sprintf("and %d more", n-5))
		}
		return fmt.Sprintf("the CPU of %s lacks what that of %s has: %s", dst.Name, src.Name, strings.Join(lacks, ", "))
	}
	// glibc sizes its register save area once, at program start. On a CPU with more state, XSAVE overruns it.
	if added != 0 {
		return fmt.Sprintf("the CPU register state (XSAVE) has %s on %s and not on %s; running programs depend on its size", strings.Join(componentNames(added), ", "), dst.Name, src.Name)
	}
	if a.XSaveSize != 0 && b.XSaveSize != 0 && a.XSaveSize != b.XSaveSize {
		return fmt.Sprintf("the CPU register state (XSAVE) is %d bytes on %s and %d on %s; running programs depend on its size", a.XSaveSize, src.Name, b.XSaveSize, dst.Name)
	}
	return ""
}

// lackedInFlags is [lackedInCPUID] for hosts of which one does not report CPUID.
func lackedInFlags(a, b Features) (lacks []string) {
	if slices.Equal(a.CPUFlags, b.CPUFlags) {
		return nil
	}
	for _, f := range a.CPUFlags {
		if !systemFlags[f] && !slices.Contains(b.CPUFlags, f) {
			lacks = append(lacks, f)
		}
	}
	return lacks
}
