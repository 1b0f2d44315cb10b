// Embeds the console's files in read-only data, which takes no memory until the page is served.
//
// The assembler includes them, because the compiler of Swift 6.2 has no #embed. It finds them from
// the include directory. The build system does not see what the assembler reads, but it does see
// what __has_include finds: that is what rebuilds this file after an edit.

#include "cconsolepage.h"

#ifdef __APPLE__
#define READ_ONLY "__TEXT,__const"
#else
#define READ_ONLY ".rodata"
#endif

// The declaration names its symbol, because macOS would put an underscore before it.
#define TEXT(name, parts)                                                                   \
    __asm__(".pushsection " READ_ONLY "\n.globl " #name "_text\n" #name "_text:\n" parts    \
            ".byte 0\n.popsection");                                                        \
    extern const char name##_text[] __asm__(#name "_text") __attribute__((visibility("hidden"))); \
    const char *name(void) { return name##_text; }
#define PART(file) ".incbin \"../../Console/Page/" file "\"\n"

TEXT(apus_console_markup, PART("page.html"))
TEXT(apus_console_style, PART("style.css"))
// A file may use the constants of those before it while it loads. The last one starts the page.
TEXT(apus_console_script,
     PART("protocol.js")
     PART("requests.js")
     PART("cluster.js")
     PART("lag.js")
     PART("format.js")
     PART("elements.js")
     PART("plots.js")
     PART("search.js")
     PART("contents.js")
     PART("export.js")
     PART("messages.js")
     PART("topics.js")
     PART("groups.js")
     PART("nodes.js")
     PART("clients.js")
     PART("audit.js")
     PART("actions.js")
     PART("acls.js")
     PART("users.js")
     PART("quotas.js")
     PART("differences.js")
     PART("schemas.js")
     PART("produce.js")
     PART("offsets.js")
     PART("sql.js")
     PART("rows.js")
     PART("chart.js")
     PART("connectors.js")
     PART("catalog.js")
     PART("completion.js")
     PART("query.js")
     PART("windows.js")
     PART("navigation.js"))

#if !( \
    __has_include("../Console/Page/page.html") && \
    __has_include("../Console/Page/style.css") && \
    __has_include("../Console/Page/protocol.js") && \
    __has_include("../Console/Page/requests.js") && \
    __has_include("../Console/Page/cluster.js") && \
    __has_include("../Console/Page/lag.js") && \
    __has_include("../Console/Page/format.js") && \
    __has_include("../Console/Page/elements.js") && \
    __has_include("../Console/Page/plots.js") && \
    __has_include("../Console/Page/search.js") && \
    __has_include("../Console/Page/contents.js") && \
    __has_include("../Console/Page/export.js") && \
    __has_include("../Console/Page/messages.js") && \
    __has_include("../Console/Page/topics.js") && \
    __has_include("../Console/Page/groups.js") && \
    __has_include("../Console/Page/nodes.js") && \
    __has_include("../Console/Page/clients.js") && \
    __has_include("../Console/Page/audit.js") && \
    __has_include("../Console/Page/actions.js") && \
    __has_include("../Console/Page/acls.js") && \
    __has_include("../Console/Page/users.js") && \
    __has_include("../Console/Page/quotas.js") && \
    __has_include("../Console/Page/differences.js") && \
    __has_include("../Console/Page/schemas.js") && \
    __has_include("../Console/Page/produce.js") && \
    __has_include("../Console/Page/offsets.js") && \
    __has_include("../Console/Page/sql.js") && \
    __has_include("../Console/Page/rows.js") && \
    __has_include("../Console/Page/chart.js") && \
    __has_include("../Console/Page/connectors.js") && \
    __has_include("../Console/Page/catalog.js") && \
    __has_include("../Console/Page/completion.js") && \
    __has_include("../Console/Page/query.js") && \
    __has_include("../Console/Page/windows.js") && \
    __has_include("../Console/Page/navigation.js"))
#error "a file of the console is missing"
#endif
