internal import ApusBenchmarkSuite

runBenchmarks()
