// What the portable files share.
#ifndef APUS_PORTABLE_H
#define APUS_PORTABLE_H

// Opens a pipe whose ends are closed on exec. Its ends are left alone if that fails.
int apus_open_pipe(int ends[2], _Bool blocks);

#endif
