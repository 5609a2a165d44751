/* What the parts of this library do when CRIU opens a file. Each may change errno. */

/* Before the inventory: CRIU is about to wait for its images. */
void inherit_memory(void);

/* Before the image of a tmpfs is made. */
void note_files(void);

/* Before any: tells whether what CRIU does next is to fork a process for a moment. */
void note_lending(const char *path);

/* CRIU is in the time namespace of what it dumps. */
extern int joined_time;

/* Returns the mappings of a process that the agent has read, or -1: it has not yet. proc is its directory in /proc. */
int shown_mappings(int proc);

/* Returns a copy of an inotify instance's fdinfo in which every watch has its file handle, or -1: there is none, or this is another file. */
int whole_watches(int proc, const char *path);

/* Returns the image of a shared segment that the agent has ready, or -1: it has none, or this is no such image. */
int shared_segment(int images, const char *path);
