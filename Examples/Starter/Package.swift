// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Starter",
    platforms: [.macOS(.v15)],
    dependencies: [.package(name: "apus", path: "../..")],
    targets: [
        .executableTarget(
            name: "Starter", dependencies: [.product(name: "ApusEvents", package: "apus")])
    ]
)
