#define VZ_COREDUMP_FILTER "0x00000033"

void vz_reset_thread(void);
void vz_reset_process(void);
