// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "Nodes",
    platforms: [.macOS(.v15)],
    dependencies: [.package(name: "apus", path: "../..")],
    targets: [
        .executableTarget(
            name: "KeyValue",
            dependencies: [.product(name: "ApusServer", package: "apus")]),
        .executableTarget(
            name: "Revenue", dependencies: [.product(name: "ApusEventsNode", package: "apus")]),
        .executableTarget(
            name: "CompareAndSet",
            dependencies: [
                .product(name: "ApusEventsNode", package: "apus"),
                .product(name: "ApusEventsState", package: "apus"),
            ]),
        .testTarget(
            name: "OrderTests", dependencies: [.product(name: "ApusServer", package: "apus")]),
    ]
)
