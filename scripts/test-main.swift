import Testing

// The entry point of the test program under scripts/cache, which copies this file to Tests/XCTMain.swift.
//
// SwiftPM normally generates the entry point from the compiler's index, which the compilation cache does
// not keep. The index only finds XCTest's cases, and this package has none. The file cannot stay in
// Tests, because a plain `swift test` would then skip Swift Testing.
await Testing.__swiftPMEntryPoint() as Never
