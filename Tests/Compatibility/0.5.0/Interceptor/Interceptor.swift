import ApusClient

/// Stops compiling if the protocol gains a requirement without a default.
struct Interceptor: ProducerInterceptor {}
