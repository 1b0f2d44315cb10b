// Makes a library's functions callable as CALL(name), and defines `load`.
//
// The file that includes this defines FUNCTIONS, a list of them, and LIBRARY, DEBIAN and FORMULA, the names of the
// library and its packages. If the library is linked, the file has included its header.
#if LOADS_LIBRARIES

#include "cplatform.h"
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>

#define DECLARE(result, name, parameters) result(*name) parameters;
static struct { FUNCTIONS(DECLARE) } loaded;
#define CALL(name) loaded.name

// Empty if the library is there.
static char problem[768];

static void load_once(void) {
    char reason[512] = "", advice[128];
    void *library = apus_load_library(LIBRARY, 1, FORMULA, reason, sizeof reason);
#define FIND(result, name, parameters)                                    \
    if (library && !(*(void **)&loaded.name = dlsym(library, #name))) {   \
        snprintf(reason, sizeof reason, "it lacks " #name);               \
        library = NULL;                                                   \
    }
    FUNCTIONS(FIND)
    if (library) return;
    apus_install_advice(DEBIAN, FORMULA, advice, sizeof advice);
    snprintf(problem, sizeof problem, "cannot load lib" LIBRARY " (%s); %s", reason, advice);
}

static const char *load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load_once);
    return problem[0] ? problem : NULL;
}

#else

#define CALL(name) name

static const char *load(void) { return NULL; }

#endif
