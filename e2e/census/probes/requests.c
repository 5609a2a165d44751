/* Asynchronous I/O. */
/* create: --iolimit 256M */
#include "probe.h"
#include <linux/aio_abi.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>

static aio_context_t submit(aio_context_t context, struct iocb request)
{
	if (!context)
		SYS(syscall(SYS_io_setup, 256, &context));
	CHECK(syscall(SYS_io_submit, context, 1, &(struct iocb *){ memcpy(malloc(sizeof request), &request, sizeof request) }) == 1);
	return context;
}

static int has_event(aio_context_t context, unsigned data, long result)
{
	struct io_event event;

	return syscall(SYS_io_getevents, context, 1, 1, &event, &(struct timespec){ 10 }) == 1 && event.data == data && event.res == result;
}

CARRIED(finished_requests)
{
	struct iocb request = { .aio_data = 1, .aio_lio_opcode = IOCB_CMD_PWRITE, .aio_fildes = SYS(creat("file", 0600)), .aio_buf = (long)"text", .aio_nbytes = 4 };
	aio_context_t context = submit(0, request);

	request.aio_data = 2, submit(context, request), CHECK(has_event(context, 1, 4));
	migration();
	request.aio_data = 3, submit(context, request);
	CHECK(has_event(context, 2, 4) && has_event(context, 3, 4) && !syscall(SYS_io_destroy, context));
}

/* Like a database on a slow disk, it nearly always has direct reads under way. Each must end once, with its data in place. */
CARRIED(requests_under_way)
{
	enum { REQUESTS = 256, SIZE = 4 << 20, PAGE = 4096 };
	int fd = SYS(open("file", O_RDWR | O_CREAT | O_DIRECT, 0600)), status;
	char *buffer = aligned_alloc(PAGE, SIZE);

	CHECK(write(fd, memset(buffer, 'x', SIZE), SIZE) == SIZE);
	pid_t child = SYS(fork());
	for (aio_context_t context = 0; !child; usleep(1000)) {
		struct io_event event;

		for (int i = 0; i < SIZE; i += PAGE)
			buffer[i] = 0;
		for (long i = 0; i < REQUESTS; i++)
			context = submit(context, (struct iocb){ .aio_fildes = fd, .aio_buf = (long)buffer, .aio_nbytes = SIZE });
		for (int i = 0; i < REQUESTS; i++) {
			long n;

			while ((n = syscall(SYS_io_getevents, context, 1, 1, &event, &(struct timespec){ 30 })) == -1 && errno == EINTR)
				;
			CHECK(n == 1 && event.res == SIZE);
		}
		for (int i = 0; i < SIZE; i += PAGE)
			CHECK(buffer[i] == 'x');
		if (!access("/migrated", F_OK))
			_exit(0);
	}
	migration();
	CHECK(waitpid(child, &status, 0) == child && !status);
}

REFUSED(waiting_request, "process", "asynchronous I/O") { submit(0, (struct iocb){ .aio_lio_opcode = IOCB_CMD_POLL, .aio_fildes = SYS(eventfd(0, 0)), .aio_buf = POLLIN }); }
