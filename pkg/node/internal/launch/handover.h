#define VZ_LAUNCHER_NAME "vz-launcher"
#define VZ_MOST_FILES 32
