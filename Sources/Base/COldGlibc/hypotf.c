#include <math.h>

#ifdef __GLIBC__
// Swift's own libraries call a version of hypotf that glibc 2.35 introduced. With this one, the shipped
// executables run on glibc 2.34; scripts/package checks that. Only executables may depend on this target:
// a library must not replace a function of its user's C library.
float hypotf(float x, float y) {
    if (isinf(x) || isinf(y)) return INFINITY;
    return (float)sqrt((double)x * x + (double)y * y);
}
#endif
