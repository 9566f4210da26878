"""Writes a tiny model of random weights for llama.cpp. A token is a byte, and its answers are letters. usage: model.py FILE"""
import string
import sys

import gguf
import numpy

WIDTH, HEADS, HIDDEN, CONTEXT = 64, 2, 128, 4096
TEMPLATE = "{% for message in messages %}<{{ message.role }}>{{ message.content }}{% endfor %}<assistant>"

tokens = ["<unk>", "<s>", "</s>", *(f"<0x{byte:02X}>" for byte in range(256))]
writer = gguf.GGUFWriter(sys.argv[1], "llama")
writer.add_context_length(CONTEXT)
writer.add_embedding_length(WIDTH)
writer.add_block_count(1)
writer.add_feed_forward_length(HIDDEN)
writer.add_head_count(HEADS)
writer.add_layer_norm_rms_eps(1e-5)
writer.add_tokenizer_model("llama")
writer.add_token_list(tokens)
writer.add_token_scores([0.0] * len(tokens))
writer.add_token_types([gguf.TokenType.UNKNOWN, gguf.TokenType.CONTROL, gguf.TokenType.CONTROL] + [gguf.TokenType.BYTE] * 256)
writer.add_chat_template(TEMPLATE)

random = numpy.random.default_rng(1)
shapes = {"token_embd": (len(tokens), WIDTH), "output": (len(tokens), WIDTH), "blk.0.ffn_gate": (HIDDEN, WIDTH),
          "blk.0.ffn_up": (HIDDEN, WIDTH), "blk.0.ffn_down": (WIDTH, HIDDEN),
          **{f"blk.0.attn_{part}": (WIDTH, WIDTH) for part in ("q", "k", "v", "output")}}
weights = {name: random.normal(0, 0.1, shape) for name, shape in shapes.items()}
weights |= {name: numpy.ones(WIDTH) for name in ("output_norm", "blk.0.attn_norm", "blk.0.ffn_norm")}
# Only letters can be the most likely token. So an answer is valid text, never ends early, and gives the same tokens in the next prompt.
letters = {f"<0x{ord(letter):02X}>" for letter in string.ascii_letters}
weights["output"][[token not in letters for token in tokens]] = 0
for name, values in weights.items():
    writer.add_tensor(f"{name}.weight", values.astype(numpy.float32))
writer.write_header_to_file()
writer.write_kv_data_to_file()
writer.write_tensors_to_file()
writer.close()
