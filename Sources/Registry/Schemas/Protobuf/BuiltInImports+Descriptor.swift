extension BuiltInImports {
    /// The part of `descriptor.proto` that schemas use: without the means to define new features, and
    /// without places in the source.
    static let descriptorText = """
        syntax = "proto2";
        package google.protobuf;
        message FileDescriptorSet {
          repeated FileDescriptorProto file = 1;
        }
        message FileDescriptorProto {
          optional string name = 1; optional string package = 2; repeated string dependency = 3;
          repeated DescriptorProto message_type = 4; repeated EnumDescriptorProto enum_type = 5;
          repeated ServiceDescriptorProto service = 6; repeated FieldDescriptorProto extension = 7;
          optional FileOptions options = 8; repeated int32 public_dependency = 10;
          repeated int32 weak_dependency = 11; optional string syntax = 12;
        }
        message DescriptorProto {
          optional string name = 1; repeated FieldDescriptorProto field = 2;
          repeated DescriptorProto nested_type = 3; repeated EnumDescriptorProto enum_type = 4;
          repeated ExtensionRange extension_range = 5; repeated FieldDescriptorProto extension = 6;
          optional MessageOptions options = 7; repeated OneofDescriptorProto oneof_decl = 8;
          repeated ReservedRange reserved_range = 9; repeated string reserved_name = 10;
          message ExtensionRange { \(range) optional ExtensionRangeOptions options = 3; }
          message ReservedRange { \(range) }
        }
        message FieldDescriptorProto {
          optional string name = 1; optional string extendee = 2; optional int32 number = 3;
          optional Label label = 4; optional Type type = 5; optional string type_name = 6;
          optional string default_value = 7; optional FieldOptions options = 8;
          optional int32 oneof_index = 9; optional string json_name = 10;
          optional bool proto3_optional = 17;
          enum Type { \(fieldTypes) }
          enum Label { LABEL_OPTIONAL = 1; LABEL_REQUIRED = 2; LABEL_REPEATED = 3; }
        }
        message OneofDescriptorProto {
          optional string name = 1; optional OneofOptions options = 2;
        }
        message EnumDescriptorProto {
          optional string name = 1; repeated EnumValueDescriptorProto value = 2;
          optional EnumOptions options = 3; repeated EnumReservedRange reserved_range = 4;
          repeated string reserved_name = 5;
          message EnumReservedRange { \(range) }
        }
        message EnumValueDescriptorProto {
          optional string name = 1; optional int32 number = 2;
          optional EnumValueOptions options = 3;
        }
        message ServiceDescriptorProto {
          optional string name = 1; repeated MethodDescriptorProto method = 2;
          optional ServiceOptions options = 3;
        }
        message MethodDescriptorProto {
          optional string name = 1; optional string input_type = 2; optional string output_type = 3;
          optional MethodOptions options = 4; optional bool client_streaming = 5;
          optional bool server_streaming = 6;
        }
        message FileOptions {
          optional FeatureSet features = 50;
          optional string java_package = 1; optional string java_outer_classname = 8;
          optional OptimizeMode optimize_for = 9; optional bool java_multiple_files = 10;
          optional string go_package = 11; optional bool cc_generic_services = 16;
          optional bool java_generic_services = 17; optional bool py_generic_services = 18;
          optional bool java_generate_equals_and_hash = 20; optional bool deprecated = 23;
          optional bool java_string_check_utf8 = 27; optional bool cc_enable_arenas = 31;
          optional string objc_class_prefix = 36; optional string csharp_namespace = 37;
          optional string swift_prefix = 39; optional string php_class_prefix = 40;
          optional string php_namespace = 41; optional bool php_generic_services = 42;
          optional string php_metadata_namespace = 44; optional string ruby_package = 45;
          extensions 1000 to max;
          enum OptimizeMode { SPEED = 1; CODE_SIZE = 2; LITE_RUNTIME = 3; }
        }
        message MessageOptions {
          optional FeatureSet features = 12;
          optional bool message_set_wire_format = 1;
          optional bool no_standard_descriptor_accessor = 2; optional bool deprecated = 3;
          optional bool map_entry = 7; optional bool deprecated_legacy_json_field_conflicts = 11;
          extensions 1000 to max;
        }
        message FieldOptions {
          optional FeatureSet features = 21;
          optional CType ctype = 1; optional bool packed = 2; optional bool deprecated = 3;
          optional bool lazy = 5; optional JSType jstype = 6; optional bool weak = 10;
          optional bool unverified_lazy = 15; optional bool debug_redact = 16;
          optional OptionRetention retention = 17; repeated OptionTargetType targets = 19;
          extensions 1000 to max;
          enum CType { STRING = 0; CORD = 1; STRING_PIECE = 2; }
          enum JSType { JS_NORMAL = 0; JS_STRING = 1; JS_NUMBER = 2; }
          enum OptionRetention { RETENTION_UNKNOWN = 0; RETENTION_RUNTIME = 1; RETENTION_SOURCE = 2; }
          enum OptionTargetType {
            TARGET_TYPE_UNKNOWN = 0; TARGET_TYPE_FILE = 1; TARGET_TYPE_EXTENSION_RANGE = 2;
            TARGET_TYPE_MESSAGE = 3; TARGET_TYPE_FIELD = 4; TARGET_TYPE_ONEOF = 5; TARGET_TYPE_ENUM = 6;
            TARGET_TYPE_ENUM_ENTRY = 7; TARGET_TYPE_SERVICE = 8; TARGET_TYPE_METHOD = 9;
          }
        }
        message OneofOptions {
          optional FeatureSet features = 1;
          extensions 1000 to max;
        }
        message ExtensionRangeOptions {
          optional FeatureSet features = 50;
          repeated Declaration declaration = 2; optional VerificationState verification = 3;
          extensions 1000 to max;
          message Declaration {
            optional int32 number = 1; optional string full_name = 2; optional string type = 3;
            optional bool reserved = 5; optional bool repeated = 6;
          }
          enum VerificationState { DECLARATION = 0; UNVERIFIED = 1; }
        }
        message EnumOptions {
          optional FeatureSet features = 7;
          optional bool allow_alias = 2; optional bool deprecated = 3;
          optional bool deprecated_legacy_json_field_conflicts = 6; extensions 1000 to max;
        }
        message EnumValueOptions {
          optional FeatureSet features = 2;
          optional bool deprecated = 1; optional bool debug_redact = 3; extensions 1000 to max;
        }
        message ServiceOptions {
          optional FeatureSet features = 34;
          optional bool deprecated = 33; extensions 1000 to max;
        }
        message MethodOptions {
          optional FeatureSet features = 35;
          optional bool deprecated = 33; optional IdempotencyLevel idempotency_level = 34;
          extensions 1000 to max;
          enum IdempotencyLevel { IDEMPOTENCY_UNKNOWN = 0; NO_SIDE_EFFECTS = 1; IDEMPOTENT = 2; }
        }
        \(featureSetText)
        """

    static let fieldTypes = """
        TYPE_DOUBLE = 1; TYPE_FLOAT = 2; TYPE_INT64 = 3; TYPE_UINT64 = 4; TYPE_INT32 = 5;
        TYPE_FIXED64 = 6; TYPE_FIXED32 = 7; TYPE_BOOL = 8; TYPE_STRING = 9; TYPE_GROUP = 10;
        TYPE_MESSAGE = 11; TYPE_BYTES = 12; TYPE_UINT32 = 13; TYPE_ENUM = 14; TYPE_SFIXED32 = 15;
        TYPE_SFIXED64 = 16; TYPE_SINT32 = 17; TYPE_SINT64 = 18;
        """

    private static let range = "optional int32 start = 1; optional int32 end = 2;"
}
