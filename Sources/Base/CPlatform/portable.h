// What the portable files share.
#ifndef APUS_PORTABLE_H
#define APUS_PORTABLE_H

// How many of the vectors one call takes: macOS refuses more than INT_MAX bytes. 0 if the first is longer.
int apus_fitting(const struct apus_vector *vectors, int count);

// Has a descriptor closed on exec, and says whether its calls block.
int apus_set_flags(int descriptor, _Bool blocks);

// Opens a pipe whose ends are closed on exec. Its ends are left alone if that fails.
int apus_open_pipe(int ends[2], _Bool blocks);

#endif
