import { ALL_CELLS, LOCAL_CELLS } from '../integration/guarantees/cells.js';
import { describeCells } from '../integration/guarantees/matrix.js';
import { hasTools } from '../tools.js';

describeCells(hasTools(['minio']) ? ALL_CELLS : LOCAL_CELLS);
