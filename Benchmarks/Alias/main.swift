internal import ApusBenchmarkSuite

// `ApusBenchmarks` is a deprecated name of `Benchmarks`.
runBenchmarks()
