internal import Foundation
internal import Testing

/// Unpacks the sample `name.tar.xz` into a folder, which is created if it is missing.
package func unpackFixture(_ name: String, into folder: String) throws {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    let tar = try Process.run(
        URL(fileURLWithPath: "/usr/bin/env"),
        arguments: ["tar", "-xf", fixture(name + ".tar.xz"), "-C", folder])
    tar.waitUntilExit()
    try #require(tar.terminationStatus == 0)
}
