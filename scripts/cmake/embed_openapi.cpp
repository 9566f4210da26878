// A build tool: converts proto/openapi.yaml into a C++ file that contains it as JSON. So the daemon needs
// neither a parser nor heap memory to serve it.
//
//   embed_openapi openapi.yaml openapi.cpp
#include <yaml-cpp/yaml.h>

#include <fstream>
#include <iostream>
#include <limits>

namespace {

// YAML's core schema: an unquoted scalar may be a boolean or a number.
void write_scalar(YAML::Emitter& json, const YAML::Node& node) {
  const std::string& text = node.Scalar();
  const bool quoted = node.Tag() == "!";
  std::int64_t whole = 0;
  double real = 0;
  if (!quoted && (text == "true" || text == "false"))
    json << (text == "true");
  else if (!quoted && YAML::convert<std::int64_t>::decode(node, whole))
    json << whole;
  else if (!quoted && YAML::convert<double>::decode(node, real))
    json << real;
  else
    json << text;
}

void write(YAML::Emitter& json, const YAML::Node& node) {
  if (node.IsNull()) {
    json << YAML::Null;
  } else if (node.IsScalar()) {
    write_scalar(json, node);
  } else if (node.IsSequence()) {
    json << YAML::BeginSeq;
    for (const auto& item : node) write(json, item);
    json << YAML::EndSeq;
  } else {
    json << YAML::BeginMap;
    for (const auto& entry : node) write(json << entry.first.Scalar(), entry.second);
    json << YAML::EndMap;
  }
}

// YAML's flow style with these settings is JSON. nlohmann/json would add seconds to each first build.
std::string to_json(const YAML::Node& document) {
  YAML::Emitter json;
  json.SetMapFormat(YAML::Flow);
  json.SetSeqFormat(YAML::Flow);
  json.SetStringFormat(YAML::DoubleQuoted);
  json.SetOutputCharset(YAML::EscapeAsJson);
  json.SetNullFormat(YAML::LowerNull);
  json.SetDoublePrecision(std::numeric_limits<double>::digits10);
  write(json, document);
  if (!json.good()) throw std::runtime_error(json.GetLastError());
  return json.c_str();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) {
    std::cerr << "usage: embed_openapi openapi.yaml openapi.cpp\n";
    return 2;
  }
  try {
    const std::string json = to_json(YAML::LoadFile(argv[1]));
    std::ofstream out(argv[2]);
    out << "// Made from proto/openapi.yaml by scripts/cmake/embed_openapi.cpp.\n"
           "#include \"daemon/api/embedded.hpp\"\n\n"
           "std::string_view ringside::api::openapi_json() noexcept {\n"
           "  return R\"openapi("
        << json << "\n)openapi\";\n}\n";
    if (!out.flush()) throw std::runtime_error(std::string("cannot write ") + argv[2]);
  } catch (const std::exception& error) {
    std::cerr << argv[1] << ": " << error.what() << '\n';
    return 1;
  }
}
