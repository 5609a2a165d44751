// listing DIR COUNT GO: reads COUNT names of DIR, whose files are called 0 to 3999, and the rest once the file GO exists.
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { N = 4000 };
static char seen[N];

static void list(DIR *d, int most) {
	for (struct dirent *e; most-- && (e = readdir(d));)
		if (*e->d_name != '.')
			seen[atoi(e->d_name)]++;
}

int main(int argc, char **argv) {
	DIR *d = argc == 4 ? opendir(argv[1]) : NULL;
	if (!d)
		return 1;
	list(d, atoi(argv[2]));
	puts("ready");
	fflush(stdout);
	while (access(argv[3], F_OK))
		usleep(20000);
	list(d, -1);
	int missed = 0, twice = 0;
	for (int i = 0; i < N; i++)
		missed += !seen[i], twice += seen[i] > 1;
	printf("%d missed, %d twice\n", missed, twice);
}
