#pragma once

/// The files of Sources/Broker/Console/Page, as they were at build time. Each ends with a NUL.
const char *_Nonnull apus_console_markup(void);
const char *_Nonnull apus_console_style(void);
/// All script files, one after the other.
const char *_Nonnull apus_console_script(void);
