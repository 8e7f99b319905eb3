import { ALL_CELLS } from '../integration/guarantees/cells.js';
import { describeCells } from '../integration/guarantees/matrix.js';

describeCells(ALL_CELLS);
