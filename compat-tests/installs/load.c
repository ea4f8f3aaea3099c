/* load LIBRARY: fails unless the library loads with all its symbols bound. */
#include <dlfcn.h>
#include <stdio.h>

int main(int argc, char **argv)
{
	if (argc == 2 && dlopen(argv[1], RTLD_NOW) != NULL)
		return 0;
	fprintf(stderr, "%s\n", argc == 2 ? dlerror() : "usage: load LIBRARY");
	return 1;
}
